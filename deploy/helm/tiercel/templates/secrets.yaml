{{- /*
Each upgrade issues a new certificate. The CA and the tokens are read back, so they stay the same. A secret that the
chart has not generated is left alone.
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
{{- $tls := dict "root" . "name" .Values.secrets.tls }}
{{- if and .Values.generate.certificates (include "tiercel.generates" $tls) }}
  {{- $caName := print .Values.secrets.tls "-ca" }}
  {{- $ca := "" }}
  {{- with (lookup "v1" "Secret" $namespace $caName).data }}
    {{- $ca = buildCustomCert (index . "tls.crt") (index . "tls.key") }}
  {{- else }}
    {{- if lookup "v1" "Secret" $namespace .Values.secrets.tls }}
      {{- fail (print "the secret " $caName " is missing; restore it, or delete " .Values.secrets.tls " for a new CA") }}
    {{- end }}
    {{- $ca = genCAWithKey "Tiercel CA" 36500 (genPrivateKey "ecdsa") }}
  {{- end }}
  {{- /* The first name marks the certificate of a node. */}}
  {{- $names := list "node.tiercel.invalid" "localhost" (print "*." (include "tiercel.domain" .)) }}
  {{- $names = concat $names .Values.generate.names }}
  {{- range $service := list (include "tiercel.name" .) (print (include "tiercel.name" .) "-s3") }}
    {{- $short := print $service "." $namespace }}
    {{- $names = concat $names (list $service $short (print $short ".svc") (print $short ".svc." $.Values.clusterDomain)) }}
  {{- end }}
  {{- $cert := genSignedCertWithKey "tiercel" (list "127.0.0.1") $names 825 $ca (genPrivateKey "ecdsa") }}
  {{- include "tiercel.secret" (set $tls "data" (dict "ca.crt" $ca.Cert "tls.crt" $cert.Cert "tls.key" $cert.Key)) }}
  {{- $authority := dict "root" . "name" $caName "data" (dict "tls.crt" $ca.Cert "tls.key" $ca.Key) }}
  {{- if include "tiercel.generates" $authority }}{{ include "tiercel.secret" $authority }}{{ end }}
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
