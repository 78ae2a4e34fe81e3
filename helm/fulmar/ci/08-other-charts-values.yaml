# Values under the names that other charts use, and everything that adds something to a cluster.
enabled: true
global: {imageRegistry: registry.example, imagePullSecrets: [pull, {name: pull-more}], storageClass: fast}
namespaceOverride: messaging
mode: cluster
shards: 2
commonAnnotations: {example.org/owner: platform}
service:
  labels: {exposed: "yes"}
  ipFamilyPolicy: PreferDualStack
  ipFamilies: [IPv6, IPv4]
  appProtocol: ""
ingress:
  enabled: true
  className: nginx
  annotations: {nginx.ingress.kubernetes.io/backend-protocol: GRPC}
  hosts: [messages.example.org]
  tls: [{secretName: messages, hosts: [messages.example.org]}]
grpcRoute: {enabled: true, parentRefs: [{name: public, namespace: gateways}], hostnames: [messages.example.org]}
security: {allowPlaintext: true}
tls:
  enabled: true
  authority: true
  certManager: {enabled: true, issuerRef: {name: company}, dnsNames: [messages.example.org, "*.messages.example.org"], ipAddresses: [192.0.2.7]}
provisioning:
  topics: {orders: {type: normal, queues: 8}}
  groups: {billing: {max-attempts: 5}}
jobs:
  nodeSelector: {}
  tolerations: [{key: dedicated, operator: Exists}]
  podAnnotations: {sidecar.istio.io/inject: "false"}
  podLabels: {job: "yes"}
  resources: {limits: {memory: 128Mi}}
metrics:
  serviceMonitor:
    enabled: true
    namespace: monitoring
    scrapeTimeout: 10s
    relabelings: [{action: labeldrop, regex: pod}]
  prometheusRule: {enabled: true, namespace: monitoring, labels: {release: prometheus}}
  dashboards: {enabled: true, annotations: {grafana_folder: Messages}}
networkPolicy:
  enabled: true
  egress: [{to: [{namespaceSelector: {}}], ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]}]
extraDeploy:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-extra"}, data: {a: b}}
  - |
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: {{ .Release.Name }}-text}
defaults:
  nodeSelector: {disk: nvme}
  annotations: {argocd.argoproj.io/sync-options: Prune=confirm}
  runtimeClassName: gvisor
  schedulerName: other
  hostAliases: [{ip: 192.0.2.1, hostnames: [a.example]}]
  dnsPolicy: ClusterFirst
  envFrom: [{configMapRef: {name: proxy, optional: true}}]
  initContainers: [{name: wait, image: busybox, command: [sleep, "1"]}]
  sidecars: [{name: proxy, image: envoy}]
  lifecycle: {preStop: {sleep: {seconds: 5}}}
  minReadySeconds: 10
  antiAffinity: none
  pdb: {minAvailable: 1}
registry:
  nodeSelector: {}
  autoscaling: {enabled: true, minReplicas: 2, maxReplicas: 6, targetMemoryUtilizationPercentage: 80}
  image: {tag: 0.2.0, pullPolicy: Always}
  persistence: {enabled: true, storageClass: "-", labels: {backup: "no"}, selector: {matchLabels: {a: b}}}
offset:
  replicas: 3
  pdb: {create: false}
  resources: {limits: null}
  startupProbe: {enabled: false}
  livenessProbe: {failureThreshold: 20}
broker:
  replicas: 3
  affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: a, operator: Exists}]}}]}}
  antiAffinity: soft
  resources: {limits: {memory: 1Ti}}
  config: {server.shutdown_grace: 5m}
perShard:
  shard-1: {replicas: 1, updateStrategy: {type: OnDelete}, resources: {limits: {memory: 2147483648}}, args: [broker, --config=/etc/fulmar/config/fulmar.yaml]}
