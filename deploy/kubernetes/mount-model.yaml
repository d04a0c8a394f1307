# A pod that mounts one release of a model as an image volume. See "Kubernetes" in docs/operations/images.md.
# Set the image of the server, and replace REFERENCE with the image that 'tiercel release show /models/llm' prints.
apiVersion: v1
kind: Pod
metadata:
  name: llm-image
  namespace: training
spec:
  imagePullSecrets: [{name: tiercel-pull}]
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: serve
      image: registry.example/your-server:v1
      args: [--model, /models/llm]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: model, mountPath: /models/llm, readOnly: true}
  volumes:
    - name: model
      image:
        reference: REFERENCE
        # Tiercel then checks the secret at each start of a pod. Layers that the machine has are not downloaded again.
        pullPolicy: Always
