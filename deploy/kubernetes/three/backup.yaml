# Generated from deploy/helm/holdfast by `npm run gen -- manifests`.
# Each snapshot replaces the same cluster's previous one. Keep copies elsewhere.
# With a continuous backup, this volume and its job can be left out.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: "holdfast-backup"
  labels:
    app: "holdfast"
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 8Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: "holdfast-backup"
  labels:
    app: "holdfast"
spec:
  schedule: "17 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that never ends would block all later ones. This is longer than its four attempts.
      activeDeadlineSeconds: 10800
      template:
        metadata:
          annotations:
            sidecar.istio.io/nativeSidecar: "true"
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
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
          containers:
            - name: backup
              image: holdfast
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              # Only the image's own user may enter its default directory.
              workingDir: /backup
              command: [/usr/local/bin/etcdctl]
              args:
                - --endpoints=https://holdfast-client.$(NAMESPACE).svc:2379
                - --cacert=/etc/holdfast/tls/ca.crt
                - --cert=/etc/holdfast/tls/tls.crt
                - --key=/etc/holdfast/tls/tls.key
                - --command-timeout=30m
                - snapshot
                - save
                - --keep-unrelated
                - /backup/holdfast.db
              env:
                - name: NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
              resources:
                requests:
                  cpu: 250m
                  memory: 512Mi
              volumeMounts:
                - { name: backup, mountPath: /backup }
                - { name: tls, mountPath: /etc/holdfast/tls, readOnly: true }
          volumes:
            - name: backup
              persistentVolumeClaim: { claimName: holdfast-backup }
            - name: tls
              secret: { secretName: "holdfast-tls", defaultMode: 0440 }
