# docs/operations/kubernetes.md in holdfast's repository explains these values.

# The StatefulSet's name. Default: RELEASE-holdfast, or RELEASE if that contains "holdfast".
fullnameOverride: ""

image:
  # There is no public image. Push the release's image to your registry.
  repository: holdfast
  # Default: the chart's appVersion.
  tag: ""
  # Such as sha256:..., which takes precedence over the tag.
  digest: ""
  # Default: that of Kubernetes.
  pullPolicy: ""
  # Names of secrets.
  pullSecrets: []

replicas: 3

# Kubernetes does not allow changes to these after the installation.
storage:
  size: 8Gi
  # Default: the cluster's default class. "-" selects volumes without a class.
  className: ""

# A member sizes its caches from the memory limit, and rejects writes before it reaches it.
resources:
  requests: { cpu: 100m, memory: 256Mi }
  limits: { memory: 512Mi }

# By default the chart generates a cluster secret, from which the members derive their certificates.
clusterSecret:
  # A secret of your own. Use this with Argo CD or `helm template`.
  existingSecret: ""
  key: cluster-secret

# Certificates instead of a cluster secret. Choose before the installation.
tls:
  # A secret with ca.crt, tls.crt and tls.key.
  existingSecret: ""
  certManager:
    # Such as { name: my-ca, kind: ClusterIssuer }. The issuer must provide ca.crt.
    issuerRef: {}
    clusterDomain: cluster.local

auth:
  # Either of these enables authentication.
  rootPassword: ""
  existingSecret: ""
  key: root-password

clients:
  # Also serve clients without TLS on port 2379. Needs a root password, or allowAnonymous.
  plaintext: false
  # Every pod that reaches the plaintext port may read and change all data.
  allowAnonymous: false
  # Put http:// URLs into the member list, for plaintext clients that follow it. TLS clients that
  # follow it then lose their encryption. Default: as in the running release, or else false.
  # advertisePlaintext: false

backup:
  # The continuous backup, such as s3://bucket/prefix?region=eu-west-1. One URL for each cluster.
  # The members remember it. To remove the backup, set "none".
  url: ""
  # A secret with variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  existingSecret: ""

# A CronJob that keeps the latest snapshot on a volume of its own.
snapshots:
  enabled: false
  schedule: "17 2 * * *"
  # Default: those of a member, which the namespace's quota and limit range accept.
  resources: {}
  podLabels: {}
  podAnnotations: {}

monitoring:
  # Needs the Prometheus operator.
  podMonitor: false
  # The labels by which your Prometheus selects PodMonitors.
  labels: {}
  # The alerts of etcd and holdfast expect this job label.
  job: etcd

# "preferred" spreads the members over nodes and zones where possible. With "required", two members
# never share a node.
spreading: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""

podLabels: {}
podAnnotations: {}
serviceAccountAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
# On OpenShift, leave out the three IDs above unless you have changed them. OpenShift assigns its own.
adaptToOpenShift: true

# Flags of the server, such as --quota-backend-bytes=4294967296. They are passed literally.
extraArgs: []
# These have the format of a pod's specification.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
