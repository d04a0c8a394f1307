# docs/operations/kubernetes.md shows how to install the chart.

image:
  # Required: the REGISTRY/NAME:TAG that you gave to 'make image-push'.
  name: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# One pod needs no licence. Three or more replace a dead master by themselves.
replicas: 3

# The chart generates these secrets, unless they exist. Set both to false for tools that use 'helm template',
# such as Argo CD: they cannot read secrets back, and would replace the CA and the tokens each time.
generate:
  # secrets.ca and secrets.tls.
  ca: true
  # secrets.tokens, init.tokenSecret and serviceMonitor.tokenSecret.
  tokens: true

# More DNS names and IP addresses for the certificates of the pods, such as those of load balancers.
tlsNames: []

# Names of secrets, which may be your own. Pods see changed tokens and keyrings without a restart.
# auto: NAME-ca-key, NAME-tls, NAME-tokens, NAME-admin and NAME-metrics, where NAME is that of the stateful set. It is
# tiercel if the chart generates nothing, and for a release that chart 0.1.0 has installed.
secrets:
  # Keys ca.crt and ca.key: the cluster's first CA, with which each pod signs its own certificate.
  # "": all pods share a certificate that you supply and renew, as tls.crt and tls.key in secrets.tls.
  # Helm prints the names that it must cover.
  ca: auto
  # Key ca.crt, with which clients verify the pods.
  tls: auto
  # Key tokens.yaml.
  tokens: auto
  # Key license.txt. With one replica the secret may be missing; set this to "" then.
  license: tiercel-license
  # Key link-secrets.yaml, for links to other clusters; "": none.
  links: ""
  # Key keyring.yaml, from 'tiercel security keyring create', for encryption at rest; "": none.
  keyring: ""

# A job that runs 'tiercel cluster init'. It changes nothing once the cluster exists.
init:
  enabled: true
  # Key token: an admin token of the cluster.
  tokenSecret: auto

persistence:
  # Kubernetes refuses a later change of size or class; see "Grow the disks" in the guide.
  size: 100Gi
  # "": the default class.
  storageClass: ""
  # auto, nvme, ssd or hdd. Network disks often report a wrong type.
  diskType: auto
  # Further volumes of each pod, such as [{size: 4Ti}, {size: 8Ti, storageClass: slow, diskType: hdd}]. They hold the
  # content, and the volume above only metadata. Class and type default to those above. Add new ones at the end.
  disks: []

topology:
  # Tiercel never puts two copies on one machine. false is for trials on one machine: each pod then counts as a machine.
  onePodPerMachine: true
  # What a zone is to Tiercel: rack, or dc (needs the licence level enterprise).
  zoneAs: rack

service:
  type: ClusterIP
  annotations: {}

# For the dashboard, the REST API and the hub. The controller must connect to the pods with TLS, and must not limit or
# buffer requests. The chart sets the annotations of ingress-nginx for that.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # Such as [tiercel.example.com]. They are added to tlsNames.
  hosts: []
  # Such as [{hosts: [tiercel.example.com], secretName: example-tls}]; []: the controller's default certificate.
  tls: []

s3:
  enabled: false
  # A secret of yours with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (at least 16 characters): the S3 key of
  # an admin. Restart the pods after a change. "": none.
  rootKeySecret: ""
  service:
    type: ClusterIP
    annotations: {}
  # As above, with other hosts.
  ingress:
    enabled: false
    className: ""
    annotations: {}
    hosts: []
    tls: []

# Each start of a pod creates those of these buckets that are missing.
buckets: []

# A mirror that fetches models on demand; see docs/operations/hub-mirror.md. Its other settings go into extraArgs.
hub:
  # Such as https://huggingface.co; "": off.
  upstream: ""
  # The repositories, such as [Qwen/*, datasets/allenai/c4].
  allow: []
  # A secret of yours with the key token, for the upstream; "": none.
  tokenSecret: ""

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  # Key token: a token of the cluster with the role metrics.
  tokenSecret: auto
  # At most 1m: the alerts look back two minutes.
  interval: 30s
  # Three series for each tenant. The alert about quotas needs them.
  tenants: true
  # Those by which your Prometheus selects monitors, often release: NAME.
  labels: {}

# How long a pod serves on after SIGTERM, until services and load balancers have dropped it.
shutdownDelaySeconds: 5

# An upgrade is refused while a pod is not ready, unless this is the number of the revision that it creates.
unreadyRevision: 0

clusterDomain: cluster.local

# More flags of 'tiercel server', such as --log-format=json or --audit-collector=stdout.
extraArgs: []
# More environment variables of the nodes, such as OTEL_EXPORTER_OTLP_HEADERS from a secret.
extraEnv: []
# More volumes of the nodes, and where they are mounted. The nodes trust the CAs that you mount into /etc/ssl/certs.
extraVolumes: []
extraVolumeMounts: []

# Of the nodes. The chart adds the rule of topology.onePodPerMachine.
affinity: {}

# A node sizes its buffers by the memory limit.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

# runAsGroup and fsGroup must be the same: a node refuses secret keys that another group can read.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# These also apply to the pod of the init job.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
