# These manifests hold no secrets; docs/operations/kubernetes.md shows the commands that create them.
# Name your image here, then: kubectl apply -k deploy/kubernetes
# The namespace tiercel is part of the pods' DNS names. For another one, render the chart with 'helm template'.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - tiercel.yaml
images:
  - name: registry.example/tiercel
    newName: registry.example/tiercel
    newTag: v1
