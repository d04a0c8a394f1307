{{- if .Values.s3.enabled -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tiercel.name" . }}-s3
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tiercel.labels" . | nindent 4 }}
  {{- with .Values.s3.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.s3.service.type }}
  selector: {{- include "tiercel.nodeLabels" . | nindent 4 }}
  ports:
    - {name: s3, port: 8890, targetPort: s3}
{{- end }}
