# Generated from deploy/helm/holdfast by `npm run gen -- manifests`.
# On SIGTERM, a member checks its StatefulSet and leaves the cluster if it was scaled away.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "holdfast"
  labels:
    app: "holdfast"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "holdfast"
  labels:
    app: "holdfast"
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: ["holdfast"]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "holdfast"
  labels:
    app: "holdfast"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "holdfast"
subjects:
  - kind: ServiceAccount
    name: "holdfast"
