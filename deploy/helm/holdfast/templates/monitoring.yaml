{{- if .Values.monitoring.podMonitor }}
{{- $metadata := include "holdfast.metadata" (list . "") | fromYaml }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- mergeOverwrite $metadata (pick .Values.monitoring "labels") | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels: { {{ include "holdfast.selector" . }} }
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ quote .Values.monitoring.job }} }
{{- end }}
