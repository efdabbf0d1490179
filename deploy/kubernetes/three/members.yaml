# Generated from deploy/helm/holdfast by `npm run gen -- manifests`.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "holdfast"
  labels:
    app: "holdfast"
spec:
  replicas: 3
  serviceName: "holdfast"
  # The founders have to see each other before one of them begins.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: "holdfast" }
  template:
    metadata:
      labels:
        app: "holdfast"
    spec:
      serviceAccountName: "holdfast"
      terminationGracePeriodSeconds: 60
      # A service whose name begins with "etcd" would add ETCD_* variables.
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: "holdfast" }
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: "holdfast" }
      containers:
        - name: holdfast
          image: holdfast
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command: [/usr/local/bin/etcd, join]
          args:
            - $(FOUNDERS)
            - --kubernetes
            - --autopilot
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/default
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://$(POD_NAME).holdfast.$(NAMESPACE).svc:2380
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://$(POD_NAME).holdfast.$(NAMESPACE).svc:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --client-cert-auth
            - --trusted-ca-file=/etc/holdfast/tls/ca.crt
            - --cert-file=/etc/holdfast/tls/tls.crt
            - --key-file=/etc/holdfast/tls/tls.key
            - --peer-client-cert-auth
            # The CA also signs clients. Only the members' certificate may be valid for this name.
            - --peer-cert-allowed-hostname=holdfast-0.holdfast.$(NAMESPACE).svc
            - --peer-trusted-ca-file=/etc/holdfast/tls/ca.crt
            - --peer-cert-file=/etc/holdfast/tls/tls.crt
            - --peer-key-file=/etc/holdfast/tls/tls.key
          envFrom:
            - secretRef:
                name: holdfast-backup
                optional: true
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Do not add further members to the founders.
            - name: FOUNDERS
              value: "https://holdfast-0.holdfast.$(NAMESPACE).svc:2380,https://holdfast-1.holdfast.$(NAMESPACE).svc:2380,https://holdfast-2.holdfast.$(NAMESPACE).svc:2380"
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
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            - { name: tls, mountPath: /etc/holdfast/tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: "holdfast-tls", defaultMode: 0440 }
  volumeClaimTemplates:
    # With the fields that the API server would add, which Argo CD reports as drift.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 8Gi }
