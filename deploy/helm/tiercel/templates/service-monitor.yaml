{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "tiercel.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tiercel.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "tiercel.nodeLabels" . | nindent 6 }}
  endpoints:
    - port: https
      scheme: https
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ quote .Values.serviceMonitor.tokenSecret }}, key: token}
      tlsConfig:
        serverName: {{ include "tiercel.name" . }}-0.{{ include "tiercel.domain" . }}
        ca:
          secret: {name: {{ quote .Values.secrets.tls }}, key: ca.crt}
      # The address of a pod changes with each restart.
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
