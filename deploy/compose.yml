# A cluster on one machine: three voters, three nodes, two routers, and Prometheus with the alert rules. Start it with `make compose-up`.
#
# Ports, all on loopback: gRPC 7400 and 7401, REST 7480 and 7481, Prometheus 9090, and Grafana 3000 (with `--profile grafana`).
# Processes and clients use TLS, and clients need an API key. deploy/image/secrets.sh creates the CA, the join tokens and the
# admin key in deploy/secrets.

x-dnc: &dnc
  image: ${IMAGE:-dnc}
  restart: unless-stopped
  read_only: true
  user: "65532:65532"
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Longer than a process needs to shut down gracefully.
  stop_grace_period: 30s

x-healthcheck: &often
  interval: 2s
  timeout: 5s
  start_period: 60s
  retries: 3

x-meta: &meta
  <<: *dnc
  command: [meta]
  # A voter finds its ID from its host name. Voters have the CA key, and issue certificates to nodes and routers.
  environment:
    DNC_DATA_DIR: /var/lib/dnc
    DNC_LISTEN: 0.0.0.0:7410
    DNC_RAFT_LISTEN: 0.0.0.0:7411
    DNC_HTTP_LISTEN: 0.0.0.0:7481
    DNC_VOTERS: 1=meta-1:7410/meta-1:7411,2=meta-2:7410/meta-2:7411,3=meta-3:7410/meta-3:7411
    DNC_TLS__ISSUER_CERT: /run/secrets/ca.pem
    DNC_TLS__ISSUER_KEY: /run/secrets/ca.key
    DNC_TLS__JOIN_TOKENS: /run/secrets/join-tokens
  secrets: [ca.pem, ca.key, join-tokens]
  healthcheck: {<<: *often, test: [CMD, /usr/local/bin/dnc, health, "127.0.0.1:7481"]}

x-node: &node
  <<: *dnc
  command: [node]
  depends_on: &voters
    meta-1: {condition: service_healthy}
    meta-2: {condition: service_healthy}
    meta-3: {condition: service_healthy}
  secrets: [ca.pem, node-token]
  healthcheck: {<<: *often, test: [CMD, /usr/local/bin/dnc, health, "127.0.0.1:7482"]}

x-node-environment: &node-environment
  DNC_DATA_DIR: /var/lib/dnc
  DNC_LISTEN: 0.0.0.0:7420
  DNC_RAFT_LISTEN: 0.0.0.0:7421
  DNC_HTTP_LISTEN: 0.0.0.0:7482
  DNC_META: meta-1:7410,meta-2:7410,meta-3:7410
  DNC_TLS__CA: /run/secrets/ca.pem
  DNC_TLS__JOIN_TOKEN: /run/secrets/node-token

x-router: &router
  <<: *dnc
  command: [router]
  environment:
    DNC_GRPC_LISTEN: 0.0.0.0:7400
    DNC_HTTP_LISTEN: 0.0.0.0:7480
    # For Prometheus and the health check, which send no API key.
    DNC_METRICS_LISTEN: 0.0.0.0:7483
    DNC_META: meta-1:7410,meta-2:7410,meta-3:7410
    DNC_NODES: node-1:7420,node-2:7420,node-3:7420
    DNC_SPOOL_DIR: /var/spool/dnc
    DNC_TLS__CA: /run/secrets/ca.pem
    DNC_TLS__JOIN_TOKEN: /run/secrets/router-token
    # The host names and addresses that clients connect to.
    DNC_TLS__HOSTS: localhost,127.0.0.1,router-1,router-2
    DNC_AUTHENTICATION: required
    DNC_ADMIN_KEY_FILE: /run/secrets/admin.key
  secrets: [ca.pem, router-token, admin.key]
  depends_on:
    node-1: {condition: service_healthy}
    node-2: {condition: service_healthy}
    node-3: {condition: service_healthy}
  healthcheck: {<<: *often, test: [CMD, /usr/local/bin/dnc, health, "127.0.0.1:7483"]}

services:
  meta-1: {<<: *meta, hostname: meta-1, volumes: ["meta-1:/var/lib/dnc"]}
  meta-2: {<<: *meta, hostname: meta-2, volumes: ["meta-2:/var/lib/dnc"]}
  meta-3: {<<: *meta, hostname: meta-3, volumes: ["meta-3:/var/lib/dnc"]}

  node-1:
    <<: *node
    environment: {<<: *node-environment, DNC_ADVERTISE: "node-1:7420", DNC_ADVERTISE_RAFT: "node-1:7421", DNC_ZONE: a}
    volumes: ["node-1:/var/lib/dnc"]
  node-2:
    <<: *node
    environment: {<<: *node-environment, DNC_ADVERTISE: "node-2:7420", DNC_ADVERTISE_RAFT: "node-2:7421", DNC_ZONE: b}
    volumes: ["node-2:/var/lib/dnc"]
  node-3:
    <<: *node
    environment: {<<: *node-environment, DNC_ADVERTISE: "node-3:7420", DNC_ADVERTISE_RAFT: "node-3:7421", DNC_ZONE: c}
    volumes: ["node-3:/var/lib/dnc"]

  router-1: {<<: *router, ports: ["127.0.0.1:7400:7400", "127.0.0.1:7480:7480"], volumes: ["router-1:/var/spool/dnc"]}
  router-2: {<<: *router, ports: ["127.0.0.1:7401:7400", "127.0.0.1:7481:7480"], volumes: ["router-2:/var/spool/dnc"]}

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.53.5}
    restart: unless-stopped
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=15d
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../helm/dnc/observability/rules:/etc/prometheus/rules:ro
      - prometheus:/prometheus

  grafana:
    profiles: [grafana]
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.6.0}
    restart: unless-stopped
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true", GF_ANALYTICS_REPORTING_ENABLED: "false"}
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana:/etc/grafana/provisioning:ro
      - ../helm/dnc/observability/dashboards:/var/lib/grafana/dashboards:ro
    depends_on: [prometheus]

secrets:
  ca.pem: {file: "${SECRETS:-./secrets}/ca.pem"}
  ca.key: {file: "${SECRETS:-./secrets}/ca.key"}
  join-tokens: {file: "${SECRETS:-./secrets}/join-tokens"}
  node-token: {file: "${SECRETS:-./secrets}/node-token"}
  router-token: {file: "${SECRETS:-./secrets}/router-token"}
  admin.key: {file: "${SECRETS:-./secrets}/admin.key"}

volumes:
  meta-1:
  meta-2:
  meta-3:
  node-1:
  node-2:
  node-3:
  router-1:
  router-2:
  prometheus:
