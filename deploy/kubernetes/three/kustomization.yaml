# Three members: kubectl apply -n NAMESPACE -k deploy/kubernetes/three
# The secret holdfast-tls has to be there before; docs/operations/kubernetes.md lists its names.
# The first time, the pods wait for the `init` command that their log shows.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - access.yaml
  - services.yaml
  - members.yaml
  - backup.yaml
images:
  - name: holdfast
    newTag: 0.11.0
