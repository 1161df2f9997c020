# What somebody must know of. Each alert names a page under docs/runbooks/: what it means, whom it hurts, where to look, what to do.
groups:
  - name: dnc-alerts
    rules:
      - alert: DncChecksSlow
        expr: dnc:check_duration_seconds:p99 > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: check p99 latency is above 50 ms
          description: "The p99 latency of check requests is {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncChecksSlow.md
      - alert: DncChecksVerySlow
        expr: dnc:check_duration_seconds:p99 > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: check p99 latency is above 100 ms
          description: "The p99 latency of check requests is {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncChecksVerySlow.md
      - alert: DncChecksUnavailable
        expr: dnc:unknown:ratio5m{verdict="unknown_unavailable"} > 0.001
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: checks return UNKNOWN because shards are unavailable
          description: "{{ $value | humanizePercentage }} of checked numbers could not be looked up."
          runbook_url: docs/runbooks/DncChecksUnavailable.md
      - alert: DncErrorBudgetFastBurn
        expr: |
          (dnc:checks_failed:ratio1h > 14.4 * 0.0001 and dnc:checks_failed:ratio5m > 14.4 * 0.0001)
            or
          (dnc:checks_failed:ratio6h > 6 * 0.0001 and dnc:checks_failed:ratio30m > 6 * 0.0001)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: failed checks will use up a month's error budget within 5 days
          description: "{{ $value | humanizePercentage }} of checks failed. The objective allows 0.01%."
          runbook_url: docs/runbooks/DncErrorBudgetFastBurn.md
      - alert: DncErrorBudgetSlowBurn
        expr: dnc:checks_failed:ratio3d > 0.0001 and dnc:checks_failed:ratio6h > 0.0001
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: check availability is below 99.99%
          description: "{{ $value | humanizePercentage }} of checks failed in the last 3 days. The objective allows 0.01%."
          runbook_url: docs/runbooks/DncErrorBudgetSlowBurn.md
      - alert: DncChecksUnknown
        expr: sum by (namespace) (dnc:unknown:ratio5m{verdict!="unknown_unavailable"}) > 0.2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: many checks return UNKNOWN because a list is missing or expired
          description: "{{ $value | humanizePercentage }} of checked numbers are in area codes without a current list."
          runbook_url: docs/runbooks/DncChecksUnknown.md
      - alert: DncFilterErrors
        expr: |
          dnc:filter_errors:ratio > 0.0002
            and on (namespace, node)
          sum by (namespace, node) (dnc_node_filter_false_hits + dnc_node_filter_misses) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: a Bloom filter's false positive rate is high
          description: "The false positive rate on node {{ $labels.node }} is {{ $value | humanizePercentage }}."
          runbook_url: docs/runbooks/DncFilterErrors.md
      - alert: DncNotResident
        expr: dnc:resident:ratio < 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: replicas have not loaded the active lists
          description: "Only {{ $value | humanizePercentage }} of replicas have the active list versions in memory."
          runbook_url: docs/runbooks/DncNotResident.md
      - alert: DncSourceRateLimited
        expr: sum by (namespace) (increase(dnc_source_rate_limited_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: a list provider is throttling syncs
          description: "Providers responded with 429 about {{ $value | humanize }} times in the last hour."
          runbook_url: docs/runbooks/DncSourceRateLimited.md
      - alert: DncSyncFailed
        expr: sum by (namespace) (increase(dnc_syncs_total{outcome="failed"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: a list sync failed
          description: "About {{ $value | humanize }} syncs failed in the last hour. The previous versions stay active."
          runbook_url: docs/runbooks/DncSyncFailed.md
      - alert: DncSyncHeld
        expr: sum by (namespace) (increase(dnc_syncs_total{outcome="held"}[1d])) > 0
        labels: {severity: warning}
        annotations:
          summary: a downloaded list needs review
          description: "The list failed a safety check. Run `dnc sync REGISTRY --history` for details."
          runbook_url: docs/runbooks/DncSyncHeld.md
      - alert: DncListAgeing
        expr: max by (namespace, registry) (dnc_registry_stale_in_days) < 5 >= 0
        labels: {severity: warning}
        annotations:
          summary: a list expires soon
          description: "Registry {{ $labels.registry }} expires in {{ $value | humanize }} days. Its numbers will then return UNKNOWN."
          runbook_url: docs/runbooks/DncListAgeing.md
      - alert: DncListStale
        expr: max by (namespace, registry) (dnc_registry_stale_in_days) < 0
        labels: {severity: critical}
        annotations:
          summary: a list has expired
          description: "Numbers that registry {{ $labels.registry }} must cover return UNKNOWN."
          runbook_url: docs/runbooks/DncListStale.md
      - alert: DncSuppressionsGrowFast
        expr: |
          sum by (namespace) (increase(dnc_suppressions_total{op=~"add|import",outcome="done"}[1h])) > 1000
            and
          sum by (namespace) (increase(dnc_suppressions_total{op=~"add|import",outcome="done"}[1h]))
            > 5 * sum by (namespace) (increase(dnc_suppressions_total{op=~"add|import",outcome="done"}[1d])) / 24
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: opt-outs are being added unusually fast
          description: "{{ $value | humanize }} opt-outs were added in the last hour, more than 5 times the day's average."
          runbook_url: docs/runbooks/DncSuppressionsGrowFast.md
      - alert: DncMemoryHigh
        expr: dnc:memory:ratio > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: a process is near its memory limit
          description: "{{ $labels.instance }} is using {{ $value | humanizePercentage }} of its memory limit."
          runbook_url: docs/runbooks/DncMemoryHigh.md
      - alert: DncUnderReplicated
        expr: dnc:replicas:missing > 0 or sum by (namespace) (dnc_node_replicas_failed) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: shards are under-replicated
          description: "{{ $value | humanize }} replicas are down. One more failure can cost a shard its quorum."
          runbook_url: docs/runbooks/DncUnderReplicated.md
      - alert: DncZoneCritical
        # With fewer than 3 zones, one is always critical.
        expr: max by (namespace) (dnc_zones_critical and dnc_zones >= 3) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: the cluster cannot survive the loss of a zone
          description: "For {{ $value | humanize }} of the zones, an outage would cost a shard or the meta group its quorum."
          runbook_url: docs/runbooks/DncZoneCritical.md
      - alert: DncShardsWithoutLeader
        expr: sum by (namespace) (dnc_node_replicas_without_leader) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: shards have no leader
          description: "{{ $value | humanize }} replicas have no leader. Opt-outs for their shards are blocked."
          runbook_url: docs/runbooks/DncShardsWithoutLeader.md
      - alert: DncNoMetaQuorum
        expr: |
          sum by (namespace) (dnc_meta_is_leader) == 0
            or
          sum by (namespace) (up{job="dnc-meta"}) <= count by (namespace) (up{job="dnc-meta"}) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: the meta group has no quorum
          description: "Checks and opt-outs continue. Imports, rule changes and membership changes fail."
          runbook_url: docs/runbooks/DncNoMetaQuorum.md
      - alert: DncDiskFilling
        expr: dnc:disk_free:ratio < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: a disk is filling up
          description: "{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is free."
          runbook_url: docs/runbooks/DncDiskFilling.md
      - alert: DncDiskFull
        expr: dnc:disk_free:ratio < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: a disk is almost full
          description: "{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is free. A node with a full disk stops accepting writes."
          runbook_url: docs/runbooks/DncDiskFull.md
      - alert: DncTakesNoWrites
        expr: |
          max by (namespace, instance) (dnc_node_disk_ill) == 1
            or
          max by (namespace, instance) (dnc_meta_disk_ill) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: a node or meta voter is read-only
          description: "The disk of {{ $labels.instance }} is full, stalled or failed. Other replicas accept writes while they have a quorum."
          runbook_url: docs/runbooks/DncTakesNoWrites.md
      - alert: DncProcessDown
        expr: up{job=~"dnc-.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: a process is down
          description: "{{ $labels.job }} at {{ $labels.instance }} cannot be scraped."
          runbook_url: docs/runbooks/DncProcessDown.md
      - alert: DncRequestsRefused
        expr: sum by (namespace) (rate(dnc_router_refused_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: routers are rejecting requests
          description: "Routers are rejecting {{ $value | humanize }} requests or connections per second because of concurrency limits."
          runbook_url: docs/runbooks/DncRequestsRefused.md
      - alert: DncClockWrong
        expr: max by (namespace, of) (abs(dnc_clock_off_seconds)) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a machine's clock is wrong
          description: "A clock of the {{ $labels.of }} is off by {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncClockWrong.md
      - alert: DncClockJumped
        expr: max by (namespace) (dnc_clock_jump_seconds) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a clock jump waits for confirmation
          description: "The cluster's time is {{ $value | humanizeDuration }} ahead of the last trusted time. Opt-outs and audit records do not expire."
          runbook_url: docs/runbooks/DncClockJumped.md
      - alert: DncCertificateEnds
        # Those that the cluster issues are renewed later than that, by themselves.
        expr: >-
          min by (namespace, instance, certificate) (dnc_certificate_expires_seconds{certificate!="issued"} < 14 * 86400
          or dnc_certificate_expires_seconds{certificate="issued"} and on (namespace, instance) dnc_certificate_renewal_failing == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a certificate expires soon
          description: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncCertificateEnds.md
      - alert: DncBackupLag
        expr: min by (namespace) (dnc_backup_lag_seconds) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: the continuous backup is behind
          description: "Losing the cluster would lose the last {{ $value | humanizeDuration }} of changes."
          runbook_url: docs/runbooks/DncBackupLag.md
      - alert: DncBackupOverdue
        expr: time() - max by (namespace) (dnc_backup_due_timestamp_seconds) > 6 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a scheduled backup is overdue
          description: "A backup was due {{ $value | humanizeDuration }} ago."
          runbook_url: docs/runbooks/DncBackupOverdue.md
      - alert: DncReplacementConflict
        expr: max by (namespace) (dnc_replacement_conflicts) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: another cluster may have opt-outs that this one lacks
          description: "This cluster's predecessor or successor still serves, or has changes that were not restored."
          runbook_url: docs/runbooks/DncReplacementConflict.md
      - alert: DncDamagedAnswers
        expr: sum by (namespace, instance) (dnc_node_damaged_answers_total) > 0 or sum by (namespace, instance) (dnc_node_damage_total) > 0
        labels: {severity: critical}
        annotations:
          summary: a node found corrupt data
          description: "{{ $labels.instance }} found a checksum mismatch and did not serve that data."
          runbook_url: docs/runbooks/DncDamagedAnswers.md
      - alert: DncCountsLost
        expr: sum by (namespace) (increase(dnc_counts_lost_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: reports are missing checks
          description: "About {{ $value | humanize }} checks were served but not counted."
          runbook_url: docs/runbooks/DncCountsLost.md
      - alert: DncAuditBehind
        expr: time() - max by (namespace) (dnc_audit_archived_timestamp_seconds) > 600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: audit archiving is behind
          description: "Audit records have been queued for {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncAuditBehind.md
      - alert: DncAuditGap
        expr: sum by (namespace) (increase(dnc_audit_gaps_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: the audit log has a gap
          description: "The audit log has about {{ $value | humanize }} new gaps."
          runbook_url: docs/runbooks/DncAuditGap.md
      - alert: DncAuditUnwitnessed
        expr: max by (namespace, witness) (dnc_audit_witness_signs) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: a witness is not signing the audit log
          description: "{{ $labels.witness }} is unreachable or rejects the checkpoint."
          runbook_url: docs/runbooks/DncAuditUnwitnessed.md
      - alert: DncWebhookStuck
        expr: max by (namespace) (dnc_webhooks) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: a webhook is not delivering
          description: "At least {{ $value }} webhooks are failing or paused, or have missed events."
          runbook_url: docs/runbooks/DncWebhookStuck.md
      - alert: DncWebhookBehind
        expr: max by (namespace) (dnc_webhook_backlog_age_seconds) > 900 or max by (namespace) (dnc_webhook_parked_events) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: a webhook's target lacks some opt-outs
          description: A webhook has a backlog older than 15 minutes, or parked events.
          runbook_url: docs/runbooks/DncWebhookBehind.md
      - alert: DncInboundRefused
        expr: sum by (namespace) (increase(dnc_inbound_messages_total{outcome="refused"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: STOP messages may have been lost
          description: "Inbound webhooks rejected about {{ $value | humanize }} requests."
          runbook_url: docs/runbooks/DncInboundRefused.md
