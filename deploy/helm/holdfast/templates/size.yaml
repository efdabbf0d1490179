# The settings that depend on the number of replicas. In the pod template, they would restart the
# pods that stay while the others need them in order to leave. A pod reads them when it starts.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "holdfast.metadata" (list . "-size") | nindent 2 }}
data:
  founders: {{ include "holdfast.founders" . | quote }}
  {{- /* Pods of 0.10.0 and earlier cannot restart without this key while an upgrade replaces them. */}}
  shrink-on-close: {{ has (int .Values.replicas) (list 1 2) | quote }}
