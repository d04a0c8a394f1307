{{- /*
The generated secrets are hooks, which 'helm rollback' does not apply, so that it cannot bring back a replaced one.
A hook exists only for a secret that is missing or must change. Hooks outlast 'helm uninstall', as the volumes do.
*/}}
{{- $namespace := .Release.Namespace }}
{{- $names := include "tiercel.secretNames" . | fromJson }}
{{- $live := dict }}
{{- range $role, $name := $names }}
  {{- $_ := set $live $role dict }}
  {{- if $name }}{{ $_ := set $live $role (lookup "v1" "Secret" $namespace $name) }}{{ end }}
{{- end }}
{{- $wanted := dict }}

{{- if and .Values.generate.ca $names.ca }}
  {{- if and $live.tls (not $live.ca) }}
    {{- $advice := printf "restore it, or delete %s for a new cluster" $names.tls }}
    {{- if not (include "tiercel.generatedFor" $live.tls) }}
      {{- $advice = printf "if %s has your certificate, set secrets.ca=\"\"; otherwise %s" $names.tls $advice }}
    {{- end }}
    {{- fail (printf "the secret %s is missing; %s" $names.ca $advice) }}
  {{- else if not $live.ca }}
    {{- $new := genCAWithKey "Tiercel CA" 36500 (genPrivateKey "ecdsa") }}
    {{- $_ := set $wanted $names.ca (dict "ca.crt" $new.Cert "ca.key" $new.Key) }}
    {{- $_ := set $wanted $names.tls (dict "ca.crt" $new.Cert) }}
  {{- else if not $live.tls }}
    {{- $cert := dig "data" "ca.crt" "" $live.ca | required (printf "the secret %s has no key ca.crt" $names.ca) }}
    {{- $_ := set $wanted $names.tls (dict "ca.crt" (b64dec $cert)) }}
  {{- end }}
{{- end }}

{{- /* A token file that the chart has not generated is left alone. */}}
{{- $owner := include "tiercel.generatedFor" $live.tokens }}
{{- if and .Release.IsInstall .Values.generate.tokens $owner (ne $owner .Release.Name) }}
  {{- fail (printf "the secret %s belongs to the release %s; give this one its own secrets" $names.tokens $owner) }}
{{- end }}
{{- /* Only its author knows a token of such a file, and without one the init job would wait forever. */}}
{{- if and .Release.IsInstall $live.tokens (not $owner) .Values.init.enabled (not $live.admin) }}
  {{- $advice := "put an admin token of that file into a secret, as the key token, and name it in init.tokenSecret" }}
  {{- fail (printf "%s is your own token file, and the secret %s is missing; %s" $names.tokens $names.admin $advice) }}
{{- end }}
{{- if and .Values.generate.tokens (or $owner (not $live.tokens)) }}
  {{- $entries := list }}
  {{- range $role := list "admin" "metrics" }}
    {{- $name := get $names $role }}
    {{- $token := print "tiercel_" (randAlphaNum 43) }}
    {{- with get $live $role }}
      {{- $token = dig "data" "token" "" . | b64dec | trim }}
      {{- if not (regexMatch "^tiercel_[A-Za-z0-9_-]{43}$" $token) }}
        {{- fail (printf "the key token of the secret %s must be tiercel_ and 43 random letters and digits" $name) }}
      {{- end }}
    {{- else }}
      {{- $_ := set $wanted $name (dict "token" $token) }}
    {{- end }}
    {{- $entries = append $entries (dict "name" $role "role" $role "cluster" true "sha256" (sha256sum $token)) }}
  {{- end }}
  {{- $file := toYaml (dict "tokens" $entries) }}
  {{- if ne (b64enc $file) (dig "data" "tokens.yaml" "" $live.tokens) }}
    {{- $_ := set $wanted $names.tokens (dict "tokens.yaml" $file) }}
  {{- end }}
{{- end }}

{{- range $name, $data := $wanted }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  namespace: {{ quote $namespace }}
  {{- /* With the marks of Helm's ownership, 'helm upgrade' to chart 0.1.0 can adopt the secret. */}}
  labels: {{- include "tiercel.labels" $ | nindent 4 }}
    app.kubernetes.io/managed-by: {{ $.Release.Service }}
  annotations:
    meta.helm.sh/release-name: {{ quote $.Release.Name }}
    meta.helm.sh/release-namespace: {{ quote $namespace }}
    {{- /* Otherwise the upgrade from chart 0.1.0 would delete the secret, because it has left the manifest. */}}
    helm.sh/resource-policy: keep
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    tiercel/generated: "true"
data:
  {{- range $key, $value := $data }}
  {{ $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}

{{- /*
A rollback to a revision of chart 0.1.0 overwrites the secrets. The one from which the release was upgraded has the
current ones, and stays until they change. The others may have replaced tokens. To delete a record, a hook takes its
name: Helm deletes it before the hook, and the hook afterwards. The running revision must outlast a failed upgrade.
*/}}
{{- $migrating := (include "tiercel.history" . | fromJson).migrating }}
{{- range $name, $status := include "tiercel.unsafeRecords" . | fromJson }}
{{- $running := eq $status "deployed" }}
{{- if or $wanted (and $migrating (not $running)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  namespace: {{ quote $namespace }}
  annotations:
    helm.sh/hook: {{ $running | ternary "post-upgrade" "pre-upgrade" }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end }}
{{- end }}
