{{- if .Values.snapshots.enabled }}
{{- $name := include "holdfast.name" . -}}
{{- $tls := include "holdfast.tlsSecret" . -}}
# Each snapshot replaces the same cluster's previous one. Keep copies elsewhere.
# With a continuous backup, this volume and its job can be left out.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "holdfast.metadata" (list . "-backup") | nindent 2 }}
  annotations: { helm.sh/resource-policy: keep }
spec:
  {{- include "holdfast.claim" . | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "holdfast.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.snapshots.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that never ends would block all later ones. This is longer than its four attempts.
      activeDeadlineSeconds: 10800
      template:
        metadata:
          {{- with .Values.snapshots.podLabels }}
          labels: {{- toYaml . | nindent 12 }}
          {{- end }}
          annotations: {{- include "holdfast.jobAnnotations" .Values.snapshots.podAnnotations | nindent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "holdfast.pod" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "holdfast.container" . | nindent 14 }}
              # Only the image's own user may enter its default directory.
              workingDir: /backup
              command: [/usr/local/bin/etcdctl]
              args:
                - --endpoints=https://{{ $name }}-client.$(NAMESPACE).svc:2379
                {{- if $tls }}
                - --cacert=/etc/holdfast/tls/ca.crt
                - --cert=/etc/holdfast/tls/tls.crt
                - --key=/etc/holdfast/tls/tls.key
                {{- end }}
                - --command-timeout=30m
                - snapshot
                - save
                - --keep-unrelated
                - /backup/holdfast.db
              env:
                {{- include "holdfast.env" . | nindent 16 }}
              resources: {{- .Values.snapshots.resources | default .Values.resources | toYaml | nindent 16 }}
              volumeMounts:
                - { name: backup, mountPath: /backup }
                {{- if $tls }}
                - { name: tls, mountPath: /etc/holdfast/tls, readOnly: true }
                {{- end }}
          volumes:
            - name: backup
              persistentVolumeClaim: { claimName: {{ $name }}-backup }
            {{- if $tls }}
            - name: tls
              secret: { secretName: {{ quote $tls }}, defaultMode: 0440 }
            {{- end }}
{{- end }}
