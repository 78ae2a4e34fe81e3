# A Fulmar cluster to develop against, with its metrics:
#
#   docker build -f docker/Dockerfile -t fulmar:0.4.0 .
#   docker compose -f deploy/compose.yaml up -d                      # gRPC on 127.0.0.1:8081, Prometheus on http://127.0.0.1:9090
#   docker compose -f deploy/compose.yaml --profile grafana up -d    # and dashboards on http://127.0.0.1:3000
#
# The registries pass on all messages, so clients need only the one published address. Any one broker may stop, and clients go on:
#
#   docker compose -f deploy/compose.yaml kill broker-1

x-fulmar: &fulmar
  image: fulmar:${FULMAR_TAG:-0.4.0}
  environment:
    FULMAR_SECURITY_OPEN: "true"  # There are no users, so publish the ports only on 127.0.0.1.
    FULMAR_REGISTRY_ROUTE_MODE: gateway
    FULMAR_REGISTRY_OFFSET_ENDPOINTS: offset:8081
    FULMAR_BROKER_OFFSET_ENDPOINTS: offset:8081
    FULMAR_REGISTRY_HANG_LIMIT: 1500ms
    FULMAR_BROKER_REGISTRIES: registry-1:8081,registry-2:8081
    FULMAR_BROKER_REPLICAS: 1@broker-1:8081,2@broker-2:8081,3@broker-3:8081
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 512m
  stop_grace_period: 30s
  restart: unless-stopped

x-registry: &registry
  <<: *fulmar
  tmpfs: [/data]  # a registry stores nothing; without this, each new container would leave a volume behind

services:
  registry-1:
    <<: *registry
    command: [registry, "--advertise=registry-1:8081"]
    ports: ["127.0.0.1:${FULMAR_PORT:-8081}:8081"]
  registry-2:
    <<: *registry
    command: [registry, "--advertise=registry-2:8081"]
    ports: ["127.0.0.1:${FULMAR_SECOND_PORT:-8082}:8081"]

  offset:
    <<: *fulmar
    command: [offset, "--advertise=offset:8081"]
    volumes: ["offset:/data"]

  broker-1:
    <<: *fulmar
    command: [broker, "--advertise=broker-1:8081"]
    volumes: ["broker-1:/data"]
  broker-2:
    <<: *fulmar
    command: [broker, "--advertise=broker-2:8081"]
    volumes: ["broker-2:/data"]
  broker-3:
    <<: *fulmar
    command: [broker, "--advertise=broker-3:8081"]
    volumes: ["broker-3:/data"]

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    command: [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.path=/prometheus]
    read_only: true
    cap_drop: [ALL]
    volumes:
      - ./prometheus/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ../helm/fulmar/files/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - metrics:/prometheus
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.0}
    profiles: [grafana]
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true", GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer}
    volumes:
      - ./grafana/datasource.yaml:/etc/grafana/provisioning/datasources/fulmar.yaml:ro
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/fulmar.yaml:ro
      - ../helm/fulmar/files/dashboards:/dashboards:ro
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]

volumes:
  offset: {}
  broker-1: {}
  broker-2: {}
  broker-3: {}
  metrics: {}
