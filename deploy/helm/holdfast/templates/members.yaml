{{- $name := include "holdfast.name" . -}}
{{- $tls := include "holdfast.tlsSecret" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ quote $name }}
  # The founders have to see each other before one of them begins.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { {{ include "holdfast.selector" . }} }
  template:
    metadata:
      labels:
        {{ include "holdfast.selector" . }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ quote $name }}
      terminationGracePeriodSeconds: 60
      {{- include "holdfast.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spreading "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { {{ include "holdfast.selector" . }} }
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: { {{ include "holdfast.selector" $ }} }
            {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" . | nindent 10 }}
          command: [/usr/local/bin/etcd, join]
          args:
            - $(FOUNDERS)
            - --kubernetes
            - --autopilot
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/default
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://$(POD_NAME).{{ $name }}.$(NAMESPACE).svc:2380
            - --listen-client-urls={{ ternary "http" "https" .Values.clients.plaintext }}://0.0.0.0:2379
            - --advertise-client-urls={{ include "holdfast.advertisedScheme" . }}://$(POD_NAME).{{ $name }}.$(NAMESPACE).svc:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if $tls }}
            - --client-cert-auth
            - --trusted-ca-file=/etc/holdfast/tls/ca.crt
            - --cert-file=/etc/holdfast/tls/tls.crt
            - --key-file=/etc/holdfast/tls/tls.key
            - --peer-client-cert-auth
            # The CA also signs clients. Only the members' certificate may be valid for this name.
            - --peer-cert-allowed-hostname={{ $name }}-0.{{ $name }}.$(NAMESPACE).svc
            - --peer-trusted-ca-file=/etc/holdfast/tls/ca.crt
            - --peer-cert-file=/etc/holdfast/tls/tls.crt
            - --peer-key-file=/etc/holdfast/tls/tls.key
            {{- end }}
            {{- if .Values.clients.plaintext }}
            - --allow-plaintext=clients
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ include "holdfast.literal" . }}
            {{- end }}
          {{- with include "holdfast.envFrom" . }}
          envFrom: {{- nindent 12 . }}
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- include "holdfast.env" . | nindent 12 }}
            # Do not add further members to the founders.
            - name: FOUNDERS
              valueFrom: { configMapKeyRef: { name: {{ $name }}-size, key: founders } }
            {{- with include "holdfast.rootSecret" . }}
            - name: HOLDFAST_ROOT_PASSWORD
              valueFrom: { secretKeyRef: { name: {{ quote . }}, key: {{ quote $.Values.auth.key }} } }
            {{- end }}
            {{- if .Values.backup.url }}
            - name: ETCD_BACKUP_URL
              value: {{ include "holdfast.literal" .Values.backup.url }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # The port opens when the pod has its address in DNS, which may take long. From then on,
          # /livez passes through every recovery, and fails only if a restart would help.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 3
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            {{- if $tls }}
            - { name: tls, mountPath: /etc/holdfast/tls, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or $tls .Values.extraVolumes }}
      volumes:
        {{- if $tls }}
        - name: tls
          secret: { secretName: {{ quote $tls }}, defaultMode: 0440 }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    # With the fields that the API server would add, which Argo CD reports as drift.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        volumeMode: Filesystem
        {{- include "holdfast.claim" . | nindent 8 }}
