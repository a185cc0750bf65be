# See docs/kubernetes.md and docs/redis-kubernetes.md. values.schema.json checks these values.

# The name of the objects. The default is the name of the release, followed by nameOverride if that is set, or else
# by the chart's name or alias if it is a dependency. Another name is another cluster, with other volumes.
fullnameOverride: ''
nameOverride: ''

# Added to all objects.
commonLabels: {}
commonAnnotations: {}

image:
  # Build deploy/Dockerfile and push it to your registry.
  repository: kvraft
  # The default is the chart's appVersion.
  tag: ''
  # sha256:..., which takes precedence over the tag.
  digest: ''
  pullPolicy: IfNotPresent
  # Names of Secrets. imagePullSecrets and global.imagePullSecrets are added to them.
  pullSecrets: []

# The number of servers: 1, 3, 5, 7 or 9. Changing it adds or removes members. With redis.enabled, it must not decrease.
replicas: 3

# Runs `kvraft redis-server`, which takes the directives and users of Redis. See docs/redis-kubernetes.md.
redis:
  # Cannot change after the installation. The values auth and clusterSecretName then do not apply.
  enabled: false
  # Directives of redis.conf, such as maxmemory: 1gb. A list repeats its directive.
  config: {}
  # With false, any client that can reach the Service is an administrator.
  requirePassword: true
  # A Secret with the password of each user, under the user's name. By default, the chart generates <name>-credentials.
  # Argo CD and helm template need your own. <key>-previous holds a second password during a change.
  secretName: ''
  # Another key for the password of the user default, such as redis-password.
  passwordKey: ''
  # The ACL rules of further users, such as worker: '~bull:* &* +@all -@admin'.
  users: {}
  # A Job loads this data into a new release, whose pods are unready until then. It has the resources of the backup.
  initialData:
    # A running Redis without writers: redis://[user@]host[:port], rediss:// or redis+sentinel://.
    url: ''
    # The Secret with its password, and the key, which defaults to default.
    secretName: ''
    passwordKey: ''
    # A Secret with the ca.crt of a rediss:// address.
    caSecretName: ''
    # Or a volume claim, and the path in it of an RDB file, a data directory of Redis or a backup of kvraft.
    claimName: ''
    path: ''
    # Options and variables of `kvraft import redis`, such as --db=0, or of `kvraft restore`, such as --skip-unsupported.
    extraArgs: []
    extraEnv: []

# The Secret with the key cluster-secret, with which the servers authenticate one another.
# The default is the name of the objects.
clusterSecretName: ''

# The volume of each server. These values cannot change after the installation.
storage:
  size: 10Gi
  # Prefer local SSDs. The default is the cluster's default storage class.
  className: ''
  # With replicas: 1, a claim to use instead. Several servers use any existing claims named data-<name>-<number>.
  existingClaim: ''
  # Uses an emptyDir, and requests that size from the node. A new pod then copies the data from the others, and losing all pods loses the data.
  ephemeral: false

# A server needs at least 256Mi of memory. The request is lowered to the limit if it exceeds it.
resources:
  requests: { cpu: 500m, memory: 2Gi }
  limits: { memory: 2Gi }

# 0 disables the port of a protocol. The client, HTTP and peer ports are required.
# With redis.enabled, only http, redis (by default 6379) and sentinel apply.
ports:
  client: 8000
  http: 8100
  peer: 9000
  etcd: 0
  redis: 0
  sentinel: 0
  memcached: 0

# The Service for clients.
service:
  type: ClusterIP
  labels: {}
  annotations: {}
  loadBalancerSourceRanges: []
  loadBalancerClass: ''
  externalTrafficPolicy: ''
  # By the name of the port, such as redis: 30379.
  nodePorts: {}

# Further settings of docs/configuration.md, such as historyMsMax: 24h. `kvraft settings set` overrides some of them.
config: {}

logLevel: info

tls:
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt. The certificate must be valid for
  # *.<name>-servers.<namespace>.svc and <name>.<namespace>.svc.
  secretName: ''
  # To enable TLS on a running cluster, roll out allow, then prefer, then require.
  mode: require
  # Whether clients must present a certificate.
  clientCertAuth: false
  # With clientCertAuth, the Secret with the certificate of backups and Prometheus. The default is secretName.
  clientSecretName: ''

auth:
  # Whether to create the user admin, and the roles and users below.
  enabled: false
  # Without enabled, whether a new cluster gets the users admin and default, with passwords in the Secret
  # <name>-credentials. It gets none with config.protectedMode=false or tls.clientCertAuth, or under
  # Argo CD and helm template. A cluster that has these users keeps them.
  generate: true
  # Whether clients must log in. Until all clients have credentials, set it and config.protectedMode to false.
  required: true
  # With enabled, a Secret with the password of each user, under the user's name. By default, the chart generates one.
  # Argo CD and helm template need your own, because the chart cannot read a generated one there.
  secretName: ''
  # For example, shop: { read: [config/], write: [sessions/], deny: [flushall] }, or offsite: { backup: true }
  # A role can also allow administrative Redis commands, and have ACL rules: { allow: [latency], rules: ['~app:*', +@read] }
  roles: {}
  # For example, shop: { roles: [shop] }. A user with password: false logs in with a token or a certificate.
  users: {}

# How to spread the servers: required, preferred or none.
spread:
  nodes: required
  zones: preferred

# Added to the rules of spread. A constraint selects the servers unless it has a labelSelector, and one for zones
# replaces spread.zones.
affinity: {}
topologySpreadConstraints: []

nodeSelector: {}
tolerations: []
priorityClassName: ''
podAnnotations: {}
podLabels: {}
statefulSetAnnotations: {}
serviceAccount:
  annotations: {}

# How long a terminating pod can keep running while the quorum depends on it.
# Kubernetes can take half as long to delete a namespace that still has these pods.
terminationGracePeriodSeconds: 1800

# Added to the pods of the servers, in the format of a pod's spec.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
extraInitContainers: []
extraContainers: []

# Replaces fields of the containers' security context, which has a read-only root file system and no capabilities.
securityContext: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

podDisruptionBudget:
  enabled: true
  # Must leave a quorum: at most 1 of 3 servers, or 2 of 5.
  maxUnavailable: 1

# Allows only the servers to connect to the peer port.
networkPolicy:
  enabled: true
  # The NetworkPolicy peers that can use the client ports, including Prometheus. If empty, all can.
  clients: []

# Scheduled or continuous backups to a separate volume, or to S3.
backup:
  enabled: false
  every: 1h
  # The number of recent backups to keep, and the number of days for which the last backup is kept.
  keep: 48
  keepDays: 30
  # Stores snapshots and the log between them, for point-in-time restores. Replaces the schedule above.
  continuous:
    enabled: false
    # The interval between snapshots, and the number of days that stay restorable.
    every: 24h
    keepDays: 7
  # With users, the one that takes the backups. The chart creates it with only the backup permission, unless it is admin.
  # auth.secretName needs its password. The default is backup for continuous backups, and otherwise admin.
  user: ''
  # The age public keys (age1...) to which backups are encrypted.
  recipients: []
  # Continue without recipients, although the earlier backups are encrypted.
  unencrypted: false
  s3:
    # s3://bucket/path. If set, no volume is created.
    url: ''
    # The URL of a service other than Amazon S3.
    endpoint: ''
    region: ''
    # A Secret whose entries become variables: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    secretName: ''
  # An existing service account, to use its IAM role instead of access keys.
  serviceAccountName: ''
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  storage:
    size: 50Gi
    className: ''
    # A claim to use instead of a new one.
    existingClaim: ''
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 512Mi }

# Requires the Prometheus Operator. Your own Secret of passwords needs one for the user prometheus.
# Without users, Prometheus has no login, so set config.publicMetrics too.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# The alerts of deploy/alerts.yaml, for this release only. Requires serviceMonitor.
prometheusRule:
  enabled: false
  labels: {}
  # The names of alerts to leave out, such as KvraftBackupOld.
  disabled: []
