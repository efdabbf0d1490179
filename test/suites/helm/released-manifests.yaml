# kubectl kustomize deploy/kubernetes/three, as released in 0.3.0. Do not update it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast
rules:
  - apiGroups:
      - apps
    resourceNames:
      - holdfast
    resources:
      - statefulsets
    verbs:
      - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast
subjects:
  - kind: ServiceAccount
    name: holdfast
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app: holdfast
  name: holdfast
spec:
  clusterIP: None
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
    - name: metrics
      port: 2381
  publishNotReadyAddresses: true
  selector:
    app: holdfast
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app: holdfast
  name: holdfast-client
spec:
  ports:
    - name: client
      port: 2379
  selector:
    app: holdfast
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: holdfast-backup
spec:
  accessModes:
    - ReadWriteOnce
  resources:
    requests:
      storage: 8Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app: holdfast
  name: holdfast
spec:
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app: holdfast
  serviceName: holdfast
  template:
    metadata:
      labels:
        app: holdfast
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    app: holdfast
                topologyKey: kubernetes.io/hostname
              weight: 100
      containers:
        - args:
            - https://holdfast-0.holdfast.$(NAMESPACE).svc:2380,https://holdfast-1.holdfast.$(NAMESPACE).svc:2380,https://holdfast-2.holdfast.$(NAMESPACE).svc:2380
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
            - --peer-trusted-ca-file=/etc/holdfast/tls/ca.crt
            - --peer-cert-file=/etc/holdfast/tls/tls.crt
            - --peer-key-file=/etc/holdfast/tls/tls.key
          command:
            - /usr/local/bin/etcd
            - join
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          envFrom:
            - secretRef:
                name: holdfast-backup
                optional: true
          image: holdfast:0.3.0
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 10
          name: holdfast
          ports:
            - containerPort: 2379
              name: client
            - containerPort: 2380
              name: peer
            - containerPort: 2381
              name: metrics
          readinessProbe:
            failureThreshold: 3
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 720
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 5
          volumeMounts:
            - mountPath: /var/lib/etcd
              name: data
            - mountPath: /etc/holdfast/tls
              name: tls
              readOnly: true
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: holdfast
      terminationGracePeriodSeconds: 60
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: holdfast-tls
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 8Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-backup
spec:
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        spec:
          automountServiceAccountToken: false
          containers:
            - args:
                - --endpoints=https://holdfast-client.$(NAMESPACE).svc:2379
                - --cacert=/etc/holdfast/tls/ca.crt
                - --cert=/etc/holdfast/tls/tls.crt
                - --key=/etc/holdfast/tls/tls.key
                - --command-timeout=30m
                - snapshot
                - save
                - /backup/holdfast.db
              command:
                - /usr/local/bin/etcdctl
              env:
                - name: NAMESPACE
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.namespace
              image: holdfast:0.3.0
              name: backup
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                    - ALL
                readOnlyRootFilesystem: true
              volumeMounts:
                - mountPath: /backup
                  name: backup
                - mountPath: /etc/holdfast/tls
                  name: tls
                  readOnly: true
          restartPolicy: Never
          securityContext:
            fsGroup: 65532
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: holdfast-backup
            - name: tls
              secret:
                defaultMode: 288
                secretName: holdfast-tls
  schedule: 17 2 * * *
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: holdfast
