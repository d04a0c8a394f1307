{{- /*
The CA and the tokens are read back, so they stay the same. A secret that the chart has not generated is left alone.
*/}}
{{- define "tiercel.secret" }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote .name }}
  namespace: {{ .root.Release.Namespace | quote }}
  labels: {{- include "tiercel.labels" .root | nindent 4 }}
  # They outlast 'helm uninstall', as the volumes do.
  annotations: {helm.sh/resource-policy: keep, tiercel/generated: "true"}
data:
  {{- range $key, $value := .data }}
  {{ $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}

{{- /* Returns "true" unless the secret exists and was made by somebody else. */}}
{{- define "tiercel.generates" }}
{{- $old := lookup "v1" "Secret" .root.Release.Namespace .name }}
{{- if $old }}{{ dig "metadata" "annotations" "tiercel/generated" "" $old }}{{ else }}true{{ end }}
{{- end }}

{{- $namespace := .Release.Namespace }}
{{- if and .Values.generate.ca .Values.secrets.ca }}
  {{- $ca := dict }}
  {{- range $key, $value := (lookup "v1" "Secret" $namespace .Values.secrets.ca).data }}
    {{- $_ := set $ca $key (b64dec $value) }}
  {{- end }}
  {{- $old := (lookup "v1" "Secret" $namespace .Values.secrets.tls).data }}
  {{- if and $old (not $ca) }}
    {{- fail (printf "the secret %s is missing; restore it, or delete %s for a new cluster"
      .Values.secrets.ca .Values.secrets.tls) }}
  {{- else if not $ca }}
    {{- $new := genCAWithKey "Tiercel CA" 36500 (genPrivateKey "ecdsa") }}
    {{- $ca = dict "ca.crt" $new.Cert "ca.key" $new.Key }}
  {{- end }}
  {{- /* After a rotation, clients have a newer CA than the first. */}}
  {{- $public := pick $ca "ca.crt" }}
  {{- with $old }}{{ $public = dict "ca.crt" (b64dec (index . "ca.crt")) }}{{ end }}
  {{- range $name, $data := dict .Values.secrets.ca $ca .Values.secrets.tls $public }}
    {{- $secret := dict "root" $ "name" $name "data" $data }}
    {{- if include "tiercel.generates" $secret }}{{ include "tiercel.secret" $secret }}{{ end }}
  {{- end }}
{{- end }}

{{- $tokens := dict "root" . "name" .Values.secrets.tokens }}
{{- if and .Values.generate.tokens (include "tiercel.generates" $tokens) }}
  {{- $entries := list }}
  {{- range $role, $name := dict "admin" .Values.init.tokenSecret "metrics" .Values.serviceMonitor.tokenSecret }}
    {{- $token := print "tiercel_" (randAlphaNum 43) }}
    {{- with (lookup "v1" "Secret" $namespace $name).data }}{{ $token = b64dec .token }}{{ end }}
    {{- $entries = append $entries (dict "name" $role "role" $role "cluster" true "sha256" (sha256sum $token)) }}
    {{- $secret := dict "root" $ "name" $name "data" (dict "token" $token) }}
    {{- if include "tiercel.generates" $secret }}{{ include "tiercel.secret" $secret }}{{ end }}
  {{- end }}
  {{- include "tiercel.secret" (set $tokens "data" (dict "tokens.yaml" (toYaml (dict "tokens" $entries)))) }}
{{- end }}
