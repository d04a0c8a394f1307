{{/* The name of the stateful set and of the service for clients. Other names add at most 14 characters. */}}
{{- define "tiercel.name" -}}
{{- $name := contains "tiercel" .Release.Name | ternary .Release.Name (print .Release.Name "-tiercel") -}}
{{- if gt (len $name) 49 }}{{ fail "the name of the release is too long; use at most 41 characters" }}{{ end -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) -}}
{{ fail "the name of the release must begin with a letter and have no dots, because services are named after it" }}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "tiercel.domain" -}}
{{ include "tiercel.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The first five pods, so that growing beyond five restarts none. */}}
{{- define "tiercel.join" -}}
{{- range $i := until (int (min .Values.replicas 5)) -}}
{{ if $i }},{{ end }}{{ include "tiercel.name" $ }}-{{ $i }}.{{ include "tiercel.domain" $ }}:8892
{{- end -}}
{{- end }}

{{/* The names that the certificates of all pods have. Each pod adds its own. */}}
{{- define "tiercel.tlsNames" -}}
{{- $names := .Values.tlsNames -}}
{{- range list .Values.ingress .Values.s3.ingress -}}
{{- if (.).enabled }}{{ $names = concat $names (.hosts | default list) }}{{ end -}}
{{- end -}}
{{- range $service := list (include "tiercel.name" .) (print (include "tiercel.name" .) "-s3") -}}
{{- $svc := print $service "." $.Release.Namespace ".svc" -}}
{{- $names = concat $names (list $service (trimSuffix ".svc" $svc) $svc (print $svc "." $.Values.clusterDomain)) -}}
{{- end -}}
{{ uniq $names | join ", " }}
{{- end }}

{{/* Labels have no version, because selectors cannot be changed. */}}
{{- define "tiercel.labels" -}}
app.kubernetes.io/name: tiercel
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "tiercel.nodeLabels" -}}
{{ include "tiercel.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* What the pods of the nodes and of the job have in common. */}}
{{- define "tiercel.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "tiercel.container" -}}
image: {{ required "set image.name to the REGISTRY/NAME:TAG of 'make image-push'" .Values.image.name | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The affinity of the values, and the rule of topology.onePodPerMachine. */}}
{{- define "tiercel.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy -}}
{{- if .Values.topology.onePodPerMachine -}}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $selector := dict "matchLabels" (include "tiercel.nodeLabels" . | fromYaml) -}}
  {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
  {{- $anti := $affinity.podAntiAffinity | default dict -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti $key (append (get $anti $key | default list) $apart)) -}}
{{- end -}}
{{ with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}
