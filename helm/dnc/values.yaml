# Default values. An unknown key is an error, so that a misspelled setting cannot be silently ignored.

nameOverride: ""
fullnameOverride: ""
# The cluster's DNS domain. Voters and nodes advertise fully qualified names.
clusterDomain: cluster.local
# The Kubernetes version to render for, such as "1.28.0". Default: the cluster's version.
kubeVersion: ""

image:
  repository: dnc
  # Default: the chart's appVersion.
  tag: ""
  # sha256:..., instead of a tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Used only when the cluster is created, at the first start of all voters.
founding:
  # Cannot be changed later. Choose at least 4 for each node that the cluster may ever have.
  shards: 16
  # Replicas per shard.
  replication: 3
  # How many nodes must join before shards are assigned.
  initialNodes: 3

# The key that encrypts provider credentials and webhook secrets: 32 bytes in hex or base64 (`openssl rand -hex 32`).
# Set value or existingSecret. Without a key, such secrets cannot be stored.
secretKey:
  value: ""
  existingSecret: ""
  existingSecretKey: secret-key

# TLS 1.3 for clients, and mTLS between processes.
tls:
  # The source of certificates. Default: builtin, except that an existing plaintext release stays plaintext.
  #   builtin       the voters issue and renew them, with a CA that the first install creates
  #   cert-manager  cert-manager issues them, with its own CA or your issuer
  #   existing      you provide them in Secrets
  #   off           no TLS: any peer is trusted, and phone numbers and API keys travel in plaintext
  mode: ""
  # Also accept plaintext, while you turn TLS on or off in a running release.
  permitClear: false
  # Additional host names and addresses of the routers, such as a load balancer's.
  hosts: []
  # For builtin: your own Secret with the CA. Required with `helm template` (docs/operations/kubernetes.md).
  existingSecret: ""
  certManager:
    # {name: ..., kind: Issuer or ClusterIssuer, group: ...}. The issuer must sign URI SANs, as a private CA does.
    issuerRef: {}
    duration: 2160h
    renewBefore: 720h
  # For existing: a Secret for each role, with tls.crt, tls.key and ca.crt.
  secrets:
    meta: ""
    nodes: ""
    router: ""

# Client authentication.
authentication:
  # required: clients need an API key. observed: clients without a key are served and logged. off: no authentication.
  # Default: required, except that an existing release without keys stays unchanged.
  mode: ""
  # Your own Secret with the bootstrap admin key in admin-key. By default, the first install generates one.
  existingSecret: ""

# Log level: a level, or comma-separated target=level pairs.
log: info
# OTLP (gRPC) endpoint for traces, such as http://otel-collector:4317. By default, no traces are exported.
otlpEndpoint: ""

# The meta voters.
meta:
  # 1, 3, 5 or 7. Add new voters with `dnc cluster add-voter`. When you scale down, the upgrade removes them from the group.
  replicas: 3
  # Any setting from deploy/meta.toml, such as {raft: {heartbeat_ms: 100}}.
  config: {}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  persistence:
    size: 10Gi
    # Use a class that encrypts, because dnc does not encrypt its data. Voters store rules, list and tenant names,
    # API key digests and encrypted provider credentials.
    storageClass: ""
    accessModes: [ReadWriteOnce]
    annotations: {}
    # Whether volumes are kept after an uninstall and after a scale-down (Kubernetes 1.27 and later).
    # Deleting volumes can lose data permanently.
    whenDeleted: Retain
    whenScaled: Retain
  # The PodDisruptionBudget: how many pods can be evicted at the same time.
  maxUnavailable: 1
  terminationGracePeriodSeconds: 30
  # Startup timeout, for reading the Raft log and the metadata.
  startSeconds: 300
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []

# The storage nodes.
nodes:
  replicas: 3
  # Any setting from deploy/node.toml.
  config: {}
  # The pod label that holds the failure zone of nodes and voters. Kubernetes 1.35 and later set this one. Without it, all nodes are in one zone.
  zoneLabel: topology.kubernetes.io/zone
  # The most nodes that one upgrade can remove. Each is drained first.
  scaleDownMax: 8
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 4Gi}
  persistence:
    size: 50Gi
    # Use a class that encrypts. Nodes store phone numbers, with the date and reason of each opt-out.
    storageClass: ""
    accessModes: [ReadWriteOnce]
    annotations: {}
    whenDeleted: Retain
    whenScaled: Retain
  maxUnavailable: 1
  # A node transfers its leaderships and stops within 10 seconds.
  terminationGracePeriodSeconds: 30
  # Startup timeout, for loading lists, opt-outs and exemptions into memory.
  startSeconds: 1800
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []

# The routers, which serve the API.
router:
  replicas: 2
  # Any setting from deploy/router.toml.
  config: {}
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    targetCPUUtilizationPercentage: 70
  # Local disk space for the files of imports in progress.
  spoolSize: 20Gi
  # Delay between leaving the Service and stopping (Kubernetes 1.30 and later).
  drainSeconds: 5
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 2Gi}
  maxUnavailable: 1
  terminationGracePeriodSeconds: 30
  startSeconds: 120
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []

# The Service that clients connect to.
service:
  type: ClusterIP
  annotations: {}
  labels: {}
  grpcPort: 7400
  httpPort: 7480
  # For type NodePort or LoadBalancer. 0 lets Kubernetes choose.
  grpcNodePort: 0
  httpNodePort: 0
  loadBalancerSourceRanges: []

# Listeners for dialers, switches and proxies (docs/integrations/listeners.md). Their settings are the tables integrations,
# resp and sip in router.config.
integrations:
  # The HTTP integrations, on port 7484 of the Service NAME-integrations.
  http: false
  # The Redis protocol, on port 6379 of the same Service.
  resp: false
  # SIP over UDP and TCP, on port 5060 of the Service NAME-sip. Requires router.config.sip.peers.
  sip: false
  # SIP over TLS, on port 5061 of the same Service. Also requires sipTlsSecret.
  sipTls: false
  # A Secret with tls.crt and tls.key, mounted at /etc/dnc-sip-tls. It can also hold the file for sip.tls_client_ca.
  sipTlsSecret: ""
  # A Secret with the SIP peers' API keys, mounted at /etc/dnc-sip-keys.
  sipKeysSecret: ""
  # Applies to both Services.
  service:
    type: ClusterIP
    annotations: {}
    loadBalancerSourceRanges: []

# How the pods of a role are spread: DoNotSchedule, ScheduleAnyway or None. Two voters or replicas on one machine fail
# together. On a single-machine cluster, set hosts to ScheduleAnyway.
topologySpread:
  zones: ScheduleAnyway
  hosts: DoNotSchedule

serviceAccount:
  create: true
  name: ""
  annotations: {}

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

commonLabels: {}
commonAnnotations: {}

# Allows only the required traffic between voters, nodes and routers, and from clients to routers.
networkPolicy:
  enabled: true
  # The `from` of the rule for clients. Default: every pod in the Kubernetes cluster.
  callers: []
  # The `from` of the rule for the integrations' listeners. Default: the same as callers.
  switches: []
  # The `from` of the rule for metrics. Default: any source.
  monitoring: []

# A pre-upgrade Job that fails if the cluster is unhealthy, and drains nodes before a scale-down.
upgradeGate:
  enabled: true
  # How long to wait for nodes to drain. Pass a longer `helm upgrade --timeout`.
  timeoutSeconds: 3600

monitoring:
  # For the Prometheus operator.
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  rules:
    enabled: false
    labels: {}
    # The URL under which docs/runbooks is published, such as https://wiki.example/dnc/. Alerts link to it.
    runbookBase: ""
  # Dashboards for the Grafana sidecar, which finds them by these labels.
  dashboards:
    enabled: false
    labels: {grafana_dashboard: "1"}
    annotations: {}

# `helm test` opts this number out, checks it and removes the opt-out. Use an unassigned number.
tests:
  number: "+12015550199"
