{{- if include "holdfast.isNew" . }}
{{- $name := include "holdfast.name" . -}}
# Lets the first cluster start empty. The permission is stored in the backup or on the first volume,
# and is used up there. As a setting of the pods, it would also apply after the loss of all volumes.
# This is not a hook, because `helm install --wait` runs those only after the pods are ready.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "holdfast.metadata" (list . "-init") | nindent 2 }}
spec:
  # A finished pod still blocks the deletion of its volume. `--wait` must not miss the job either.
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      # They may grant access to the bucket.
      {{- with .Values.podLabels }}
      labels: {{- toYaml . | nindent 8 }}
      {{- end }}
      annotations: {{- include "holdfast.jobAnnotations" .Values.podAnnotations | nindent 8 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ quote $name }}
      {{- include "holdfast.pod" . | nindent 6 }}
      containers:
        - name: init
          {{- include "holdfast.container" . | nindent 10 }}
          # Only the image's own user may enter its default directory.
          workingDir: /
          command: [/usr/local/bin/etcdutl, init]
          # It must fit beside a member, and a quota may require the limits.
          resources: {{- dict "requests" (dict "cpu" "10m" "memory" "64Mi") "limits" ((.Values.resources).limits | default dict) | toYaml | nindent 12 }}
      {{- if include "holdfast.backupUrl" . }}
          args:
            - {{ include "holdfast.literal" .Values.backup.url }}
            {{- range .Values.extraArgs }}
            {{- if hasPrefix "--backup-record-url=" . }}
            - {{ include "holdfast.literal" (replace "--backup-record-url=" "--record-url=" .) }}
            {{- end }}
            {{- end }}
          {{- with include "holdfast.envFrom" . }}
          envFrom: {{- nindent 12 . }}
          {{- end }}
          {{- with .Values.extraEnv }}
          env: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.extraVolumeMounts }}
          volumeMounts: {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with .Values.extraVolumes }}
      volumes: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- else }}
          args: [--data-dir=/var/lib/etcd/default]
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $name }}-0 }
      # Two pods can share the volume only on one node.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { statefulset.kubernetes.io/pod-name: {{ $name }}-0 }
      {{- end }}
{{- end }}
