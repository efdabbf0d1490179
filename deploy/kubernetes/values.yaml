# The chart's values for the manifests in three/: npm run gen -- manifests
# Existing installations apply the result, so keep their certificate, backups and resources.
tls:
  existingSecret: holdfast-tls
snapshots:
  enabled: true
extraEnvFrom:
  - secretRef: { name: holdfast-backup, optional: true }
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: null
