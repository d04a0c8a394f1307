apiVersion: v1
kind: Service
metadata:
  name: {{ include "tiercel.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tiercel.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "tiercel.nodeLabels" . | nindent 4 }}
  ports:
    - {name: https, port: 8880, targetPort: https}
