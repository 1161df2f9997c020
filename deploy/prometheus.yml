# Scrapes every process of a cluster. Each serves /metrics over plaintext HTTP on a dedicated port.
# The rules and dashboards depend on these job names.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules/*.yml

scrape_configs:
  - job_name: dnc-meta
    static_configs:
      - targets: ["meta-1:7481", "meta-2:7481", "meta-3:7481"]
  - job_name: dnc-node
    static_configs:
      - targets: ["node-1:7482", "node-2:7482", "node-3:7482"]
  - job_name: dnc-router
    static_configs:
      - targets: ["router-1:7483", "router-2:7483"]
