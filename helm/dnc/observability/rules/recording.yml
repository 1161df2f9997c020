# Recording rules for the dashboards and alerts. Sums are by namespace, to separate clusters that share a Prometheus.
# Without a namespace label, they cover all series.
groups:
  - name: dnc-recording
    rules:
      - record: dnc:checks:rate5m
        expr: sum by (namespace, verdict) (rate(dnc_checks_total[5m]))
      - record: dnc:check_duration_seconds:p50
        expr: histogram_quantile(0.50, sum by (namespace, le) (rate(dnc_check_duration_seconds_bucket[5m])))
      - record: dnc:check_duration_seconds:p99
        expr: histogram_quantile(0.99, sum by (namespace, le) (rate(dnc_check_duration_seconds_bucket[5m])))
      # A share of valid numbers only, because invalid input is a client error.
      - record: dnc:unknown:ratio5m
        expr: |
          sum by (namespace, verdict) (rate(dnc_checks_total{verdict=~"unknown_.*"}[5m]))
            / on (namespace) group_left
          sum by (namespace) (rate(dnc_checks_total{verdict!="invalid"}[5m]))
      # The availability objective is 99.99%. A check fails if its shard is unavailable, or an overloaded router rejects it.
      - record: dnc:checks_failed:rate5m
        expr: |
          sum by (namespace) (
            rate(dnc_checks_total{verdict="unknown_unavailable"}[5m]) or rate(dnc_router_refused_total{what=~"request|memory"}[5m])
          )
      - record: dnc:checks_attempted:rate5m
        expr: |
          sum by (namespace) (
            rate(dnc_checks_total{verdict!="invalid"}[5m]) or rate(dnc_router_refused_total{what=~"request|memory"}[5m])
          )
      - record: dnc:checks_failed:ratio5m
        expr: dnc:checks_failed:rate5m / dnc:checks_attempted:rate5m
      - record: dnc:checks_failed:ratio30m
        expr: sum_over_time(dnc:checks_failed:rate5m[30m]) / sum_over_time(dnc:checks_attempted:rate5m[30m])
      - record: dnc:checks_failed:ratio1h
        expr: sum_over_time(dnc:checks_failed:rate5m[1h]) / sum_over_time(dnc:checks_attempted:rate5m[1h])
      - record: dnc:checks_failed:ratio6h
        expr: sum_over_time(dnc:checks_failed:rate5m[6h]) / sum_over_time(dnc:checks_attempted:rate5m[6h])
      - record: dnc:checks_failed:ratio3d
        expr: sum_over_time(dnc:checks_failed:rate5m[3d]) / sum_over_time(dnc:checks_attempted:rate5m[3d])
      - record: dnc:availability:ratio30d
        expr: 1 - sum_over_time(dnc:checks_failed:rate5m[30d]) / sum_over_time(dnc:checks_attempted:rate5m[30d])
      # The false positive rate of the Bloom filter. The target is 0.01%.
      - record: dnc:filter_errors:ratio
        expr: |
          sum by (namespace, node) (dnc_node_filter_false_hits)
            /
          sum by (namespace, node) (dnc_node_filter_false_hits + dnc_node_filter_misses)
      # The share of running replicas that have loaded the data for checks into memory.
      - record: dnc:resident:ratio
        expr: sum by (namespace) (dnc_node_replicas_resident) / sum by (namespace) (dnc_node_replicas)
      - record: dnc:replicas:missing
        expr: clamp_min(max by (namespace) (dnc_catalog_replicas) - sum by (namespace) (dnc_node_replicas), 0)
      - record: dnc:memory:ratio
        expr: process_resident_memory_bytes / dnc_memory_limit_bytes
      - record: dnc:disk_free:ratio
        expr: dnc_disk_free_bytes / dnc_disk_bytes
