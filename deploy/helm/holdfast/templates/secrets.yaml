{{- if not (or .Values.clusterSecret.existingSecret (include "holdfast.tlsSecret" .)) }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (include "holdfast.clusterSecret" .) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "holdfast.metadata" (list . "-cluster") | nindent 2 }}
  annotations:
    # Like the volumes, it outlives the release, so the clients' certificates stay valid.
    helm.sh/resource-policy: keep
# `helm template` cannot read the stored secret, and generates another one each time. Kubernetes
# must reject that one, because it would split the cluster. Set clusterSecret.existingSecret instead.
immutable: true
data:
  {{ quote .Values.clusterSecret.key }}: {{ dig "data" .Values.clusterSecret.key (randAlphaNum 48 | b64enc) $stored | quote }}
{{- end }}
{{- if .Values.auth.rootPassword }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "holdfast.metadata" (list . "-root") | nindent 2 }}
data:
  {{ quote .Values.auth.key }}: {{ b64enc .Values.auth.rootPassword | quote }}
{{- end }}
