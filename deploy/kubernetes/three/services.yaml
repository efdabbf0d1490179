# Generated from deploy/helm/holdfast by `npm run gen -- manifests`.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "holdfast"
  labels:
    app: "holdfast"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: "holdfast" }
---
# For the members: a name for each, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: "holdfast"
  labels:
    app: "holdfast"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: "holdfast" }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: metrics, port: 2381 }
---
# For clients: all ready members.
apiVersion: v1
kind: Service
metadata:
  name: "holdfast-client"
  labels:
    app: "holdfast"
spec:
  selector: { app: "holdfast" }
  ports:
    - { name: client, port: 2379 }
