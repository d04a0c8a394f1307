apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "tiercel.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tiercel.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "tiercel.nodeLabels" . | nindent 6 }}
