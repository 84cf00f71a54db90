# See docs/operate/kubernetes.md for procedures. Unknown keys are rejected.

# Prefix of all object names. Default: RELEASE-phoenixmldb, or RELEASE if it contains "phoenixmldb".
fullnameOverride: ""

image:
  # The image is not published. Push it to a registry that your cluster can reach, and name that here.
  repository: phoenixmldb/server
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets with registry credentials.
  pullSecrets: []

# Number of data nodes, over all zones. Create join tokens before raising it, and run remove-node before lowering it.
replicas: 3

# Values of the node label topology.kubernetes.io/zone. Each zone gets its own StatefulSet, and the replicas of a shard are
# spread across zones. Pods then restart only when you delete them. Set this at installation.
zones: []

# Settings with which the cluster is bootstrapped.
cluster:
  # The initial number. To add shards later, run `phoenixmldb-cluster split-shard` and leave this value.
  shards: 16
  # To change it later, run `phoenixmldb-cluster config set` as well.
  replicationFactor: 3

# The Kubernetes cluster's DNS domain.
clusterDomain: cluster.local

# Caches and request limits scale with the memory limit. Threads and concurrent queries scale with the CPU request, rounded up;
# to use idle cores beyond it, set config.resources.cores.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

# Kubernetes does not allow these to change after installation. An empty class selects the default one.
persistence:
  size: 20Gi
  storageClass: ""

controllers:
  # Run dedicated controllers in a StatefulSet of their own. Set this at installation.
  separate: false
  replicas: 3
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 512Mi}
  persistence:
    size: 2Gi
    storageClass: ""

auth:
  # Require TLS and a login from clients. You can turn this on later, but turning it off does not unsecure a cluster.
  enabled: true
  # A Secret whose key `password` holds the password of the user admin (at least 12 bytes). Default: a generated one.
  # Required if manifests are rendered without access to the cluster, as Argo CD does.
  existingSecret: ""
  # Required if `enabled` is false: the addresses or networks that have full access. Include the pod network, such as
  # 10.244.0.0/16, from which applications and Jobs connect. To change the list later, run `phoenixmldb-cluster allow` as well.
  trustedHosts: []

tls:
  # Additional host names or IP addresses for the node certificates, such as those of a load balancer.
  extraNames: []

# Refuse an upgrade that would delete the pod of a member, or add a pod that has no join token.
scalingGuard:
  enabled: true

# The content of the nodes' configuration file; see docs/reference/configuration.md.
config: {}
# These apply to data nodes and controllers.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Time for which a terminating data node keeps serving, until Services and ingress controllers have dropped it.
drainDelaySeconds: 5

# Keeps an upgrade reversible with `helm rollback` until you run `phoenixmldb-cluster finalize`.
holdGeneration: false

# Time for a graceful shutdown after the drain delay. Kubernetes kills the pod 10 seconds later.
shutdownTimeoutSeconds: 30
# Time for which a restarted pod must be ready before it counts as available.
minReadySeconds: 10
# None by default: restarting a busy node makes an overload worse.
livenessProbe: {}

# `required` never runs two data nodes, or two controllers, on one host, so it needs as many hosts as `replicas`.
# `preferred` is for a test cluster with fewer hosts, where the loss of one host can lose data.
hostAntiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# These defaults meet the `restricted` Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

service:
  type: ClusterIP
  port: 5432
  annotations: {}

podDisruptionBudget:
  enabled: true

networkPolicy:
  # Limits the Raft port to this release's nodes.
  enabled: true
  # NetworkPolicy peers that may reach the client port, in addition to this release's pods. Default: everyone.
  clientsFrom: []

# Exposes the HTTP API and the console. With auth.enabled, configure the ingress controller to use HTTPS to the backend.
ingress:
  enabled: false
  className: ""
  host: ""
  # The Secret with the certificate for that host. Default: the ingress controller's certificate.
  tlsSecret: ""
  annotations: {}

# Objects for the Prometheus Operator.
monitoring:
  serviceMonitor:
    enabled: false
    interval: 15s
    # A Secret whose key `api-key` belongs to a user with the monitor role. Required with auth.enabled.
    apiKeySecret: ""
  # The rules cover every cluster that a Prometheus server scrapes, so enable them in one release only.
  alerts:
    enabled: false
  # Labels by which your Prometheus selects these objects.
  labels: {}

backup:
  enabled: false
  # Have the data nodes write the documents in parallel. They get the S3 settings and the ServiceAccount below, or mount the
  # claim, which must then be ReadWriteMany. Changing this or the location restarts them.
  viaNodes: false
  repository:
    # s3://BUCKET/PATH/, or the name of a directory on the claim. Each installation needs a location of its own.
    location: ""
    # Keep the interval well below 20 minutes, for which the cluster retains the changes.
    schedule: "*/5 * * * *"
    # The period that stays restorable. If empty, nothing is deleted.
    keep: 7d
    fullEvery: 24h
  s3:
    # A Secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    secret: ""
    # The URL of a service other than Amazon S3.
    endpoint: ""
    region: ""
    # A Secret whose key `ca.crt` replaces the image's public CA certificates.
    caSecret: ""
  # An existing ServiceAccount for backup and restore pods, to which your platform attaches a role for the bucket.
  serviceAccountName: ""
  podAnnotations: {}
  # An existing PersistentVolumeClaim, for backups that are not in a bucket.
  claim: ""
  # A Secret whose key `api-key` belongs to a user with the grants `monitor` and `get:*@*`. Required with auth.enabled.
  # Backups then have users, roles and API keys. With the key of an administrator they also have password hashes; set encryptTo.
  apiKeySecret: ""
  # Public keys from `phoenixmldb-cluster backup keygen`, to which the repository's backups are encrypted.
  encryptTo: []
  # A Secret whose key `identity` holds the secret key. Only the restore Job mounts it.
  identitySecret: ""
  # A Secret whose key `passphrase` encrypts the users in backups, and opens them in restores. The API key must then belong
  # to an administrator.
  passphraseSecret: ""
  # Pauses the schedules. Set it while you restore.
  suspend: false
  # Used only without a repository. Each entry is a CronJob that replaces the file NAME.tar on the claim once its new
  # backup is complete. It fails rather than replace the backup of another cluster, including an earlier installation.
  schedules:
    - {name: daily, cron: "0 2 * * 1-6"}
    - {name: weekly, cron: "0 2 * * 0"}
  timeZone: Etc/UTC
  # A backup or restore that takes longer is aborted.
  deadlineSeconds: 21600
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}
  # A repository or an archive, in a bucket or on the claim. Renders a Job that restores it; meant for
  # `helm template --show-only templates/restore.yaml`.
  restoreFrom: ""
  # Restores the repository's last backup up to this time, such as "2026-01-31T12:00:00Z". Default: the newest.
  restoreAt: ""
