mode: cluster
tls: {extraNames: [messages.example.org, 192.0.2.7]}
registry:
  replicas: 2
  antiAffinity: hard
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
offset: {replicas: 3}
broker:
  replicas: 3
  config: {broker.retention.time: 24h}
  persistence: {size: 100Gi, storageClass: fast}
