# standalone: one pod does everything, behind one address.
# cluster: registries, brokers and offset services run in pods of their own.
# An upgrade does not turn one into the other: they do not share their messages.
mode: standalone

# Only with mode: cluster. Each shard is a StatefulSet of its own with `broker.replicas` pods. You can add shards at any time.
# Before you lower the number, `fulmarctl shard drain shard-N` must have emptied the last shard.
shards: 1

# Only with mode: cluster.
# gateway: clients send everything to the registries, which pass it on. They need only the one address of the service, and can be anywhere.
# direct: clients connect to the brokers themselves, each of which has a service of its own. This saves a hop, but clients must run in the same Kubernetes cluster.
routes: gateway

# An upgrade is refused if it would remove a shard or replicas, or change the mode. Follow "Fewer servers" in UPGRADING.md, and name what may shrink
# to how many replicas: ["shard-1:0", "offset:1"]. `true` allows everything.
allowRemoval: false

# After each upgrade, a job runs `fulmarctl cluster finalize` as soon as all pods have the new image. Then `helm rollback` cannot go back to a program that
# knows only an older format. So set it once you are content with an upgrade.
finalizeUpgrades: false

image:
  registry: ""                # empty: global.imageRegistry, if there is one
  repository: fulmar
  tag: ""                     # empty: the chart's appVersion
  digest: ""                  # sha256:…; used instead of the tag
  pullPolicy: IfNotPresent
imagePullSecrets: []          # [{name: …}], in addition to global.imagePullSecrets

nameOverride: ""
fullnameOverride: ""
namespaceOverride: ""
clusterDomain: cluster.local
commonLabels: {}              # for every object and pod
commonAnnotations: {}         # for every object, but not for pods

# Settings of all servers: any key that `fulmar config --describe` lists. A pod with a wrong one does not start, and its log says why; the others go on.
# For example: {broker.retention.time: 168h, definitions.auto_create_topics: false}
config: {}

# Zones, by the nodes' label topology.kubernetes.io/zone (docs/zones.md).
zones:
  # How the pods of each shard, of the offset service and of the registries are spread over them. soft: evenly if possible, also on nodes without a zone.
  # hard: a pod waits rather than make it uneven, and replicas need three zones. none: not at all. A topologySpreadConstraint of your own for zones replaces this.
  spread: soft
  # true: servers ask Kubernetes for the zone of their node, and the chart makes a ClusterRole for that. Needed unless Kubernetes copies that label to pods.
  lookup: false

# The address that clients connect to.
service:
  type: ClusterIP             # or NodePort, LoadBalancer
  port: 8081
  nodePort: null
  loadBalancerClass: null
  loadBalancerSourceRanges: []
  externalTrafficPolicy: null  # Local: servers see the clients' own addresses
  trafficDistribution: ""     # PreferClose: clients use a registry of their own zone if it has one (Kubernetes 1.31 or later)
  labels: {}
  annotations: {}
  # For all services of the chart. In a Kubernetes cluster that has only IPv6, set ipFamilies: [IPv6]; servers then listen on IPv6 too.
  ipFamilyPolicy: null        # SingleStack, PreferDualStack or RequireDualStack
  ipFamilies: []
  appProtocol: auto           # auto: kubernetes.io/h2c, or https with tls.mode: only. Empty: none

# Sending and receiving over HTTP and JSON (docs/http-messages.md), as a further port of that service. It has the same users, certificate and networkPolicy.clients.
http:
  enabled: false
  port: 9481
  nodePort: null

# Clients outside the Kubernetes cluster can also come through an ingress or a gateway that passes on HTTP/2. Both need routes: gateway or mode: standalone.
ingress:
  enabled: false
  className: ""
  annotations: {}             # for ingress-nginx: {nginx.ingress.kubernetes.io/backend-protocol: GRPCS}, or GRPC without TLS
  hosts: []                   # [messages.example.org]
  tls: []                     # [{secretName: …, hosts: […]}]
grpcRoute:
  enabled: false
  annotations: {}
  parentRefs: []              # the gateways: [{name: …, namespace: …}]
  hostnames: []

# By default, a release has users and accepts only TLS. A job makes the secrets that you do not bring (README.md).
security:
  open: false                 # true: no users. Everyone who can reach the port can read, send and delete everything
  allowPlaintext: false       # true: users and servers may call without TLS. Whoever sees such a call can repeat its signature

tls:
  enabled: auto               # auto: true, unless `security` is open or allows plaintext
  # only: the port refuses plaintext. both: it accepts plaintext and TLS. auto: only, unless `security` is open or allows plaintext.
  mode: auto
  # true: servers also call each other over TLS. The secret must then have the authority's certificate as ca.crt, and its own certificate must be valid for the names
  # of all pods; README.md lists them. certManager makes such a certificate if its issuer is an authority of your own.
  # false: servers call each other in plaintext. auto: true with the mode `only`, except for a standalone server with your own certificate.
  authority: auto
  extraNames: []              # for the certificate that the chart makes: more names or addresses that clients use, such as messages.example.org
  # Your own certificate instead: a secret of type kubernetes.io/tls, or one from certManager. Servers notice by themselves when it is renewed.
  existingSecret: ""
  certManager:
    enabled: false
    issuerRef: {}             # {name: …, kind: ClusterIssuer}
    duration: 2160h
    dnsNames: []              # more names that clients use, such as messages.example.org
    ipAddresses: []

# Users and their rights (docs/security.md). The chart makes the users admin and app, unless you bring your own.
acl:
  # A secret with the file of users as acl.yaml. Servers notice by themselves when it changes. It needs tls: {enabled: true, mode: only}, or security.allowPlaintext.
  existingSecret: ""
  # A secret with the access-key and the secret of a user who has the right `admin`. Provisioning and `helm test` log in with it, so existingSecret needs it.
  jobsSecret: ""
  prepare: false              # true: makes the users of an open release, which does not use them yet ("Close an open release" in UPGRADING.md)

# Topics and groups that must exist. After each installation and upgrade, `fulmarctl apply` creates those that are missing and gives the others the settings listed here.
# It deletes nothing. The keys are the options of `fulmarctl topic create` and `fulmarctl group create`.
provisioning:
  topics: {}                  # {orders: {type: normal, queues: 8}}
  groups: {}                  # {billing: {order: concurrent, max-attempts: 16}}
  subscriptions: {}           # {billing: {orders: {from: earliest, tag: "paid || refund"}}}; an upgraded cluster must be finalised first

# The pods of the jobs that make secrets, provision and finalise, and of `helm test`. What is not set here is taken from `defaults`: nodeSelector, tolerations, priorityClassName, dnsConfig and the like.
jobs:
  podLabels: {}
  podAnnotations: {}          # with a service mesh whose proxy never ends: {sidecar.istio.io/inject: "false"}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 64Mi}

# Stores messages in PostgreSQL (docs/archive.md). Each entry is one archive, with its settings in `config`:
#   payments: {config: {archive.topics: [payments]}, envFrom: [{secretRef: {name: payments-database}}]}
# The secret can have FULMAR_ARCHIVE_DATABASE and PGPASSWORD. With `schedule`, as of cron, it runs at these times until everything is archived. It takes the same keys as `jobs`,
# and extraEnv, envFrom, extraVolumes and extraVolumeMounts as servers do. With the chart's users, it signs in as app unless its config has archive.access_key.
archives: {}

# Backups of the whole release (docs/backup.md): a CronJob for each shard and one for the offset service, each with a folder of its own in the target.
backup:
  schedule: ""                # as of cron, such as "0 3 * * *". Empty: no backups
  bucket: ""                  # s3://BUCKET/FOLDER, with the credentials in envFrom or extraEnv
  existingClaim: ""           # or a volume that the nodes of all servers can mount
  keep: 7                     # generations
  pod: 0                      # which pod of each StatefulSet is copied; its last one, if it has fewer
  deadlineSeconds: 43200      # a job that takes longer fails, and the next one goes on from there
  extraArgs: []               # of `fulmar backup`, such as [--no-verify]
  resources: {}               # empty: 256Mi of memory
  podLabels: {}
  podAnnotations: {}
  extraEnv: []                # this and the next add to those of the server. Of two variables with one name, this one counts
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []

# The web console (docs/console.md), on the registries or the standalone server, behind the service NAME-console. With security.open, everybody who reaches it can read all messages.
console:
  enabled: false
  readOnly: true
  url: ""      # its public address, if you put an ingress in front of it
  proxies: []  # the networks of that ingress
  from: []     # with networkPolicy: who may connect, written as in `from:`. Empty: only kubectl port-forward

# For Prometheus. A ServiceMonitor and a PrometheusRule need the resource types of the Prometheus operator.
metrics:
  serviceMonitor:
    enabled: false
    namespace: ""             # empty: the release's
    interval: 30s
    scrapeTimeout: ""
    labels: {}
    relabelings: []
    metricRelabelings: []
  rules: {enabled: false, namespace: "", labels: {}}
  prometheusRule: {}          # the name that other charts give to `rules`; it takes the same keys
  # Config maps with the label that Grafana's sidecar looks for.
  dashboards: {enabled: false, labels: {grafana_dashboard: "1"}, annotations: {}}

networkPolicy:
  enabled: false
  # Who may connect as a client, written as in `from:`. Empty: everyone. Clients reach only the registries, and with routes: direct the brokers; the release's own pods
  # and jobs reach everything.
  clients: []
  monitoring: []              # who may reach the metrics port. Empty: everyone
  egress: []                  # what servers may reach besides each other, as rules of `egress:`; name at least the DNS service. Empty: everything

serviceAccount:
  create: true
  name: ""
  annotations: {}
  mountToken: false           # true: servers get its token, with which they fetch the keys for the tokens of service accounts (docs/tokens.md)

# On OpenShift, set runAsUser, runAsGroup and fsGroup to null (docs/deploy.md).
# Elsewhere, backup.schedule gives all pods one SELinux level, so that servers and jobs can share a volume. seLinuxOptions of your own replace it.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# More objects, as maps or as text. They may contain template expressions.
extraDeploy: []

# Settings of the servers' pods. `standalone`, `registry`, `broker` and `offset` take the same keys and need only what differs from here.
# There, an empty map or list means none: {nodeSelector: {}} removes the nodeSelector that stands here.
defaults:
  replicas: 1
  image: {}                   # what differs from `image` above, for example to try a new version on one component first
  # Set the memory request and limit to the same size. Brokers size their caches by it (docs/deploy.md).
  # The CPU limit, or without one the node's cores, gives the number of event loops. To fill a node of 8 cores, run two shards, and limit brokers to 4 and a registry to 2;
  # for 32 cores, run eight shards and give a registry 8. These sizes are extrapolated from two cores (docs/scaling.md).
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}
  persistence:
    enabled: true             # false: messages are gone when their pod is. Only for trying things out
    size: 10Gi                # to change it later, see "Larger volumes" in UPGRADING.md
    storageClass: null        # null or "": global.storageClass, or else the cluster's default. "-": no class, for volumes that you made yourself
    accessModes: [ReadWriteOnce]
    labels: {}
    annotations: {}
    selector: {}
    whenDeleted: Retain       # Retain or Delete: what `helm uninstall` does with the volumes
  config: {}                  # like `config` above, for this component alone
  annotations: {}             # of the StatefulSet
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  antiAffinity: soft          # whether pods of one component run on different nodes: soft (if possible), hard (always) or none. A podAntiAffinity in `affinity` replaces it
  topologySpreadConstraints: []  # one without a labelSelector counts the component's own pods
  priorityClassName: ""
  runtimeClassName: ""
  schedulerName: ""
  hostAliases: []
  dnsPolicy: ""
  # Servers call each other by complete names. With ndots: 1 these are not first looked up with every search domain appended.
  dnsConfig: {options: [{name: ndots, value: "1"}]}
  command: []                 # instead of the image's
  args: []                    # instead of the chart's; settings belong into `config`
  extraEnv: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  initContainers: []
  sidecars: []
  lifecycle: {}
  # At least 30 s more than server.shutdown_grace (10 s), which is how long the server itself waits for calls that are under way.
  terminationGracePeriodSeconds: 60
  minReadySeconds: 0
  updateStrategy: {type: RollingUpdate}
  # Only with more than one replica. minAvailable, if set, is used instead of maxUnavailable.
  pdb: {create: true, maxUnavailable: 1, minAvailable: null}
  # Each can change single times ({failureThreshold: 20}), replace the whole probe ({tcpSocket: {port: grpc}, periodSeconds: 30}) or switch it off ({enabled: false}).
  startupProbe: {}
  livenessProbe: {}
  readinessProbe: {}

standalone: {}

registry:
  replicas: 1
  # Brokers have the names of this many registries. They find further ones through the offset service, if that runs.
  maxReplicas: 3
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 5
    targetCPUUtilizationPercentage: 70
    targetMemoryUtilizationPercentage: null
    behavior: {}
  persistence: {enabled: false}  # a registry stores nothing
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 256Mi}

# replicas: 1, 3 or 5. Three replicas go on without one of them and lose nothing. For fewer than before, see "Fewer servers" in UPGRADING.md.
broker: {}

# The same for single shards: {shard-1: {image: {tag: 0.4.0}, nodeSelector: {disk: nvme}}}. With updateStrategy: {type: OnDelete}, a shard waits until you delete its pods.
perShard: {}

# replicas: as for the broker.
offset:
  resources:
    requests: {cpu: 50m, memory: 256Mi}
    limits: {memory: 256Mi}
  persistence: {size: 2Gi}
