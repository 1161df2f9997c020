# Every switch on.
nameOverride: lookup
fullnameOverride: dnc
image: {repository: registry.example/dnc, digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
imagePullSecrets: [{name: pull}]
secretKey: {value: "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"}
otlpEndpoint: http://collector:4317
commonLabels: {team: calls}
commonAnnotations: {owner: calls@example}
meta:
  replicas: 5
  maxUnavailable: 2
  config: {raft: {heartbeat_ms: 200, election_ms_min: 1000, election_ms_max: 2000, lease_ms: 2000}}
  persistence: {storageClass: fast, annotations: {backup: nightly}}
nodes:
  replicas: 7
  maxUnavailable: 1
  config: {max_in_flight: 8192}
  podAnnotations: {note: a node}
  podLabels: {tier: storage}
  nodeSelector: {disk: nvme}
  tolerations: [{key: storage, operator: Exists, effect: NoSchedule}]
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [nvme]}]}]}}}
  priorityClassName: high
  extraEnv: [{name: RUST_BACKTRACE, value: "1"}]
  extraEnvFrom: [{secretRef: {name: more}}]
  extraVolumes: [{name: certificates, configMap: {name: authorities}}]
  extraVolumeMounts: [{name: certificates, mountPath: /etc/ssl/certs, readOnly: true}]
  persistence: {whenScaled: Delete}
router:
  autoscaling: {enabled: true, minReplicas: 3, maxReplicas: 20}
  config:
    deadline_ms: 500
    import: {max_at_once: 1}
    sip: {peers: {sbc: {sources: [192.0.2.0/24], key_file: /etc/dnc-sip-keys/sbc.key}}}
integrations:
  http: true
  resp: true
  sip: true
  sipTls: true
  sipTlsSecret: sip-tls
  sipKeysSecret: sip-keys
  service: {type: LoadBalancer, annotations: {internal: "true"}, loadBalancerSourceRanges: [192.0.2.0/24]}
service:
  type: LoadBalancer
  annotations: {internal: "true"}
  grpcNodePort: 30400
  httpNodePort: 30480
  loadBalancerSourceRanges: [10.0.0.0/8]
networkPolicy:
  callers: [{namespaceSelector: {matchLabels: {team: dialers}}}]
  monitoring: [{namespaceSelector: {matchLabels: {team: monitoring}}}]
monitoring:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  rules: {enabled: true, runbookBase: "https://wiki.example/dnc/"}
  dashboards: {enabled: true}
