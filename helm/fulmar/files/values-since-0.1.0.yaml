# What values.yaml has in addition to chart version 0.1.0. `helm upgrade --reuse-values` brings the values of the old chart along, without these.
allowRemoval: false
finalizeUpgrades: false
provisioning: {subscriptions: {}}
archives: {}
serviceAccount: {mountToken: false}
namespaceOverride: ''
commonAnnotations: {}
service:
  labels: {}
  ipFamilyPolicy: null
  ipFamilies: []
  appProtocol: auto
  trafficDistribution: ''
zones: {spread: soft, lookup: false}
ingress:
  enabled: false
  className: ''
  annotations: {}
  hosts: []
  tls: []
grpcRoute:
  enabled: false
  annotations: {}
  parentRefs: []
  hostnames: []
tls:
  certManager:
    dnsNames: []
    ipAddresses: []
jobs:
  podLabels: {}
  podAnnotations: {}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 64Mi}
metrics:
  serviceMonitor:
    namespace: ''
    scrapeTimeout: ''
    relabelings: []
    metricRelabelings: []
  rules: {namespace: ''}
  prometheusRule: {}
  dashboards:
    annotations: {}
networkPolicy:
  egress: []
extraDeploy: []
defaults:
  persistence:
    labels: {}
    selector: {}
  annotations: {}
  runtimeClassName: ''
  schedulerName: ''
  hostAliases: []
  dnsPolicy: ''
  dnsConfig:
    options:
    - {name: ndots, value: '1'}
  command: []
  args: []
  envFrom: []
  initContainers: []
  sidecars: []
  lifecycle: {}
  minReadySeconds: 0
  pdb: {create: true, maxUnavailable: 1, minAvailable: null}
registry:
  maxReplicas: 3
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 5
    targetCPUUtilizationPercentage: 70
    targetMemoryUtilizationPercentage: null
    behavior: {}
perShard: {}
