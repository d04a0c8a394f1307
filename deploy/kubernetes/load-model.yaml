# A pod that loads one release of a model with its service account, and has no stored secret.
# First trust the account: "Service accounts" in docs/operations/kubernetes.md. Then set both images, and replace
# RELEASE_ID with a full id from 'tiercel release ls /models/llm --output json'. The download is verified against it.
apiVersion: v1
kind: Pod
metadata:
  name: llm
  namespace: training
spec:
  serviceAccountName: trainer
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  initContainers:
    - name: load
      image: registry.example/tiercel:v1
      args: [get, /models/llm, /models/llm, --release, RELEASE_ID]
      env:
        - {name: TIERCEL_SERVER, value: "https://tiercel.tiercel.svc.cluster.local:8880"}
        - {name: TIERCEL_TLS_CA, value: /etc/tiercel/ca.crt}
        - {name: TIERCEL_TOKEN_FILE, value: /var/run/secrets/tiercel/token}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: models, mountPath: /models}
        - {name: ca, mountPath: /etc/tiercel, readOnly: true}
        - {name: token, mountPath: /var/run/secrets/tiercel, readOnly: true}
  containers:
    # This container gets the files, but no token.
    - name: serve
      image: registry.example/your-server:v1
      args: [--model, /models/llm]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: models, mountPath: /models, readOnly: true}
  volumes:
    - {name: models, emptyDir: {}}
    - {name: ca, configMap: {name: tiercel-ca}}
    - name: token
      projected:
        sources: [{serviceAccountToken: {audience: tiercel, expirationSeconds: 3600, path: token}}]
