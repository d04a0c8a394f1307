{{- if has "--tls-client-auth=require" .Values.extraArgs }}
{{- fail "with --tls-client-auth=require no pod becomes ready: the probes of Kubernetes have no certificate" }}
{{- end }}
{{- if and (gt (int .Values.replicas) 1) (not .Values.secrets.license) }}
{{- fail "more than one replica needs a licence; set secrets.license" }}
{{- end }}
{{- /* Values that are newer than chart 0.1.0 are missing after 'helm upgrade --reuse-values'. */}}
{{- $hub := .Values.hub | default dict }}
{{- if or (ne (empty $hub.upstream) (empty $hub.allow)) (and $hub.tokenSecret (not $hub.upstream)) }}
{{- fail "a mirror needs both hub.upstream and hub.allow" }}
{{- end }}
{{- /* A rollback would bring back a root key that is written into the values. */}}
{{- $literal := regexMatch "(^| )--root-secret-key" (join " " .Values.extraArgs) }}
{{- range .Values.extraEnv }}
{{- if and (eq .name "TIERCEL_ROOT_SECRET_KEY") .value }}{{ $literal = true }}{{ end }}
{{- end }}
{{- if $literal }}{{ fail "Helm's history would keep this root key; put it into the secret s3.rootKeySecret" }}{{ end }}
{{- /* A parallel stateful set restarts its last pod although an earlier one is down, which can end the quorum. The voters
may be any of the pods. If too few are ready for any quorum, the upgrade is probably the repair. */}}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "tiercel.name" .)).status }}
{{- $ready := int .readyReplicas }}
{{- $atRisk := and (lt $ready (int .replicas)) (or (gt $ready 1) (and (eq $ready 1) (eq (int .replicas) 2))) }}
{{- if and $atRisk (ne (int $.Values.unreadyRevision) $.Release.Revision) }}
{{- fail (printf "only %d of %d pods are ready, so a restart of another can stop the cluster; repair them first, or add --set unreadyRevision=%d" $ready (int .replicas) $.Release.Revision) }}
{{- end }}
{{- end }}
{{- $secrets := include "tiercel.mountedSecrets" . | fromJson -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "tiercel.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tiercel.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "tiercel.name" . }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod is ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "tiercel.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "tiercel.nodeLabels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "tiercel.pod" . | nindent 6 }}
      # After --shutdown-delay a node needs up to 40 seconds.
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 55 }}
      {{- with include "tiercel.affinity" . }}
      affinity: {{- nindent 8 . }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "tiercel.nodeLabels" . | nindent 14 }}
      containers:
        - name: tiercel
          {{- include "tiercel.container" . | nindent 10 }}
          args:
            - server
            - --disk-type={{ .Values.persistence.diskType }}
            {{- range $i, $disk := .Values.persistence.disks }}
            - --disk=/mnt/disk-{{ $i }}{{ with $disk.diskType }},type={{ . }}{{ end }}
            {{- end }}
            - --http=0.0.0.0:8880
            - --s3={{ .Values.s3.enabled | ternary "0.0.0.0:8890" "off" }}
            - --rpc=0.0.0.0:8892
            - --advertise=$(POD).{{ include "tiercel.domain" . }}:8892
            - --join={{ include "tiercel.join" . }}
            - --host={{ .Values.topology.onePodPerMachine | ternary "$(MACHINE)" "$(POD)" }}
            - --{{ .Values.topology.zoneAs }}=$(ZONE)
            - --shutdown-delay={{ .Values.shutdownDelaySeconds }}s
            {{- if .Values.secrets.ca }}
            - --secure
            - --initial-ca=/etc/tiercel/ca
            - >-
              --tls-names={{ include "tiercel.tlsNames" . | wrap 90 | indent 14 | trim }}
            {{- else }}
            - --tls-ca=/etc/tiercel/tls/ca.crt
            - --tls-cert=/etc/tiercel/tls/tls.crt
            - --tls-key=/etc/tiercel/tls/tls.key
            {{- end }}
            - --auth-tokens=/etc/tiercel/tokens/tokens.yaml
            {{- if .Values.secrets.license }}
            - --license=/etc/tiercel/license/license.txt
            {{- end }}
            {{- if .Values.secrets.links }}
            - --link-secrets=/etc/tiercel/links/link-secrets.yaml
            {{- end }}
            {{- if .Values.secrets.keyring }}
            - --keyring=/etc/tiercel/keyring/keyring.yaml
            {{- end }}
            {{- with .Values.buckets }}
            - {{ join "," . | print "--buckets=" | quote }}
            {{- end }}
            {{- if $hub.upstream }}
            - {{ print "--hub-upstream=" $hub.upstream | quote }}
            - {{ join "," $hub.allow | print "--hub-allow=" | quote }}
            {{- end }}
            {{- if $hub.tokenSecret }}
            - --hub-token=/etc/tiercel/hub/token
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            # A subdirectory, because the root of some volume types is not empty. Commands find the local token there.
            - {name: TIERCEL_DATA_DIR, value: /var/lib/tiercel/data}
            # For commands such as 'tiercel backup', because the root file system is read-only.
            - {name: TMPDIR, value: /var/lib/tiercel}
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            # A new pod needs this only after the first CA was withdrawn.
            - name: TIERCEL_JOIN_TOKEN
              valueFrom: {secretKeyRef: {name: {{ include "tiercel.name" . }}-join, key: token, optional: true}}
            {{- with .Values.s3.rootKeySecret }}
            - name: TIERCEL_ROOT_ACCESS_KEY
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: AWS_ACCESS_KEY_ID}}
            - name: TIERCEL_ROOT_SECRET_KEY
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: AWS_SECRET_ACCESS_KEY}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: https, containerPort: 8880}
            - {name: rpc, containerPort: 8892}
            {{- if .Values.s3.enabled }}
            - {name: s3, containerPort: 8890}
            {{- end }}
          # A rolling update waits for this probe. It never ends a pod: a restart would not shorten the wait.
          startupProbe:
            httpGet: {path: /startedz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 100000000
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/tiercel}
            {{- range $i, $disk := .Values.persistence.disks }}
            - {name: disk-{{ $i }}, mountPath: /mnt/disk-{{ $i }}}
            {{- end }}
            {{- range $volume, $secret := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/tiercel/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
    {{- range $i, $disk := .Values.persistence.disks }}
    - metadata:
        name: disk-{{ $i }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $disk.storageClass | default $.Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $disk.size }}
    {{- end }}
