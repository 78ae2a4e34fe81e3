# Every value that adds something to an object.
image: {registry: registry.example:5000, repository: team/fulmar, digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
imagePullSecrets: [{name: pull}]
fullnameOverride: messages
commonLabels: {team: platform}
config: {logging.format: text, definitions.auto_create_topics: false}
service: {type: NodePort, nodePort: 30881, annotations: {example.org/a: b}}
metrics:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  rules: {enabled: true, labels: {release: prometheus}}
  dashboards: {enabled: true}
networkPolicy:
  enabled: true
  clients: [{namespaceSelector: {matchLabels: {uses: messages}}}]
  monitoring: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
serviceAccount: {annotations: {example.org/a: b}}
standalone:
  resources: {requests: {cpu: "1", memory: 4Gi}, limits: {memory: 4Gi}}
  persistence: {annotations: {example.org/a: b}, whenDeleted: Delete}
  podLabels: {example: "yes"}
  podAnnotations: {example.org/a: b}
  nodeSelector: {disk: nvme}
  tolerations: [{key: dedicated, operator: Exists}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [nvme]}]}]
  priorityClassName: important
  extraEnv: [{name: TZ, value: UTC}]
  extraVolumes: [{name: scratch, emptyDir: {}}]
  extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
  terminationGracePeriodSeconds: 120
  updateStrategy: {type: OnDelete}
  livenessProbe: {tcpSocket: {port: grpc}, periodSeconds: 30}
archives:
  payments: {config: {archive.topics: [payments]}, envFrom: [{secretRef: {name: payments-database}}], podLabels: {example: "yes"}}
  nightly: {schedule: "0 2 * * *", config: {archive.topics: [orders], archive.older_than: 168h}, resources: {limits: {memory: 512Mi}}}
backup: {schedule: "0 3 * * *", bucket: "s3://backups/messages", envFrom: [{secretRef: {name: backup-bucket}}], podLabels: {example: "yes"}}
zones: {spread: hard, lookup: true}
