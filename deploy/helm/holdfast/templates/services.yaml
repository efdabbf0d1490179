# For the members: a name for each, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { {{ include "holdfast.selector" . }} }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: metrics, port: 2381 }
---
# For clients: all ready members.
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list . "-client") | nindent 2 }}
spec:
  selector: { {{ include "holdfast.selector" . }} }
  ports:
    - { name: client, port: 2379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { {{ include "holdfast.selector" . }} }
