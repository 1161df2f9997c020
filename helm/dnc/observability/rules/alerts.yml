# What somebody must know of. Each alert names a page under docs/runbooks/: what it means, whom it hurts, where to look, what to do.
groups:
  - name: dnc-alerts
    rules:
      - alert: DncChecksSlow
        expr: dnc:check_duration_seconds:p99 > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: checks take longer than 50 ms
          description: "One check request in a hundred takes more than {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncChecksSlow.md
      - alert: DncChecksVerySlow
        expr: dnc:check_duration_seconds:p99 > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: checks take longer than 100 ms
          description: "One check request in a hundred takes more than {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncChecksVerySlow.md
      - alert: DncChecksUnavailable
        expr: dnc:unknown:ratio5m{verdict="unknown_unavailable"} > 0.001
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: checks are UNKNOWN because shards do not answer
          description: "{{ $value | humanizePercentage }} of the checked numbers could not be looked up."
          runbook_url: docs/runbooks/DncChecksUnavailable.md
      - alert: DncChecksUnknown
        expr: sum by (namespace) (dnc:unknown:ratio5m{verdict!="unknown_unavailable"}) > 0.2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: many checks are UNKNOWN for want of a list
          description: "{{ $value | humanizePercentage }} of the checked numbers are in areas that no list covers, or whose list is too old."
          runbook_url: docs/runbooks/DncChecksUnknown.md
      - alert: DncFilterErrors
        expr: |
          dnc:filter_errors:ratio > 0.0002
            and on (namespace, node)
          sum by (namespace, node) (dnc_node_filter_false_hits + dnc_node_filter_misses) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: the bloom filter lets too much through
          description: "On node {{ $labels.node }} {{ $value | humanizePercentage }} of the numbers without an entry are looked up in vain."
          runbook_url: docs/runbooks/DncFilterErrors.md
      - alert: DncNotResident
        expr: dnc:resident:ratio < 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: replicas do not hold in memory what checks are judged by
          description: "Only {{ $value | humanizePercentage }} of the replicas can answer from the active versions."
          runbook_url: docs/runbooks/DncNotResident.md
      - alert: DncSourceRateLimited
        expr: sum by (namespace) (increase(dnc_source_rate_limited_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: a source of lists says that too much is asked
          description: "It answered 429 about {{ $value | humanize }} times within an hour."
          runbook_url: docs/runbooks/DncSourceRateLimited.md
      - alert: DncSyncFailed
        expr: sum by (namespace) (increase(dnc_syncs_total{outcome="failed"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: lists could not be fetched
          description: "About {{ $value | humanize }} syncs failed within an hour. The versions before answer on."
          runbook_url: docs/runbooks/DncSyncFailed.md
      - alert: DncSyncHeld
        expr: sum by (namespace) (increase(dnc_syncs_total{outcome="held"}[1d])) > 0
        labels: {severity: warning}
        annotations:
          summary: a fetched list waits for somebody to look at it
          description: "Something speaks against it, such as missing changes or too many numbers that go: `dnc sync REGISTRY --history` says what."
          runbook_url: docs/runbooks/DncSyncHeld.md
      - alert: DncListAgeing
        expr: max by (namespace, registry) (dnc_registry_stale_in_days) < 5 >= 0
        labels: {severity: warning}
        annotations:
          summary: a list is near its age limit
          description: "Registry {{ $labels.registry }} answers for {{ $value | humanize }} more days, then its numbers are UNKNOWN."
          runbook_url: docs/runbooks/DncListAgeing.md
      - alert: DncListStale
        expr: max by (namespace, registry) (dnc_registry_stale_in_days) < 0
        labels: {severity: critical}
        annotations:
          summary: a list is too old to answer from
          description: "Numbers that registry {{ $labels.registry }} must cover are UNKNOWN."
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
          summary: opt-outs grow much faster than usual
          description: "{{ $value | humanize }} were added within an hour, more than five times the day's average."
          runbook_url: docs/runbooks/DncSuppressionsGrowFast.md
      - alert: DncMemoryHigh
        expr: dnc:memory:ratio > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: a process nears its memory limit
          description: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the memory that it may use."
          runbook_url: docs/runbooks/DncMemoryHigh.md
      - alert: DncUnderReplicated
        expr: dnc:replicas:missing > 0 or sum by (namespace) (dnc_node_replicas_failed) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: shards have fewer replicas than they should
          description: "{{ $value | humanize }} replicas do not run. One more failure may cost a shard its majority."
          runbook_url: docs/runbooks/DncUnderReplicated.md
      - alert: DncShardsWithoutLeader
        expr: sum by (namespace) (dnc_node_replicas_without_leader) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: shards have no leader
          description: "{{ $value | humanize }} replicas know of no leader: opt-outs for their numbers wait."
          runbook_url: docs/runbooks/DncShardsWithoutLeader.md
      - alert: DncNoMetaQuorum
        expr: |
          sum by (namespace) (dnc_meta_is_leader) == 0
            or
          sum by (namespace) (up{job="dnc-meta"}) <= count by (namespace) (up{job="dnc-meta"}) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: the meta group has no majority
          description: "Checks and opt-outs go on; no import, no rule and no change of members can be decided."
          runbook_url: docs/runbooks/DncNoMetaQuorum.md
      - alert: DncDiskFilling
        expr: dnc:disk_free:ratio < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: a disk fills up
          description: "{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is free."
          runbook_url: docs/runbooks/DncDiskFilling.md
      - alert: DncDiskFull
        expr: dnc:disk_free:ratio < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: a disk is nearly full
          description: "{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is free. Without room a node takes no writes."
          runbook_url: docs/runbooks/DncDiskFull.md
      - alert: DncTakesNoWrites
        expr: |
          max by (namespace, instance) (dnc_node_disk_ill) == 1
            or
          max by (namespace, instance) (dnc_meta_disk_ill) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: a node or a meta voter takes no writes
          description: "{{ $labels.instance }} leads nothing and writes nothing, because its disk is full, stalls or has failed. Others do it while they have a majority."
          runbook_url: docs/runbooks/DncTakesNoWrites.md
      - alert: DncProcessDown
        expr: up{job=~"dnc-.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: a process does not answer
          description: "{{ $labels.job }} at {{ $labels.instance }} cannot be scraped."
          runbook_url: docs/runbooks/DncProcessDown.md
      - alert: DncRequestsRefused
        expr: sum by (namespace) (rate(dnc_router_refused_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: routers refuse requests
          description: "{{ $value | humanize }} requests or connections a second are more than routers take in at once."
          runbook_url: docs/runbooks/DncRequestsRefused.md
      - alert: DncClockWrong
        expr: max by (namespace, of) (abs(dnc_clock_off_seconds)) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a machine's clock is wrong
          description: "A clock of the {{ $labels.of }} is {{ $value | humanizeDuration }} off."
          runbook_url: docs/runbooks/DncClockWrong.md
      - alert: DncCertificateEnds
        # Those that the cluster issues are renewed later than that, by themselves.
        expr: >-
          min by (namespace, instance, certificate) (dnc_certificate_expires_seconds{certificate!="issued"} < 14 * 86400
          or dnc_certificate_expires_seconds{certificate="issued"} and on (namespace, instance) dnc_certificate_renewal_failing == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a certificate ends soon
          description: "A certificate of {{ $labels.instance }} (its {{ $labels.certificate }}) is good for {{ $value | humanizeDuration }} more. Then nobody speaks with it."
          runbook_url: docs/runbooks/DncCertificateEnds.md
      - alert: DncBackupOverdue
        expr: time() - max by (namespace) (dnc_backup_due_timestamp_seconds) > 6 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a backup is missing
          description: "{{ $value | humanizeDuration }} ago a backup was due, and none was made since."
          runbook_url: docs/runbooks/DncBackupOverdue.md
      - alert: DncDamagedAnswers
        expr: sum by (namespace, instance) (dnc_node_damaged_answers_total) > 0
        labels: {severity: critical}
        annotations:
          summary: a node found damage in what it holds
          description: "{{ $labels.instance }} refused to answer from data whose checksum is wrong."
          runbook_url: docs/runbooks/DncDamagedAnswers.md
      - alert: DncCountsLost
        expr: sum by (namespace) (increase(dnc_counts_lost_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: checks are missing in reports
          description: "About {{ $value | humanize }} checks were answered, and could not be counted."
          runbook_url: docs/runbooks/DncCountsLost.md
      - alert: DncAuditBehind
        expr: time() - max by (namespace) (dnc_audit_archived_timestamp_seconds) > 600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: the audit log is not archived
          description: "Records have waited for {{ $value | humanizeDuration }}."
          runbook_url: docs/runbooks/DncAuditBehind.md
      - alert: DncAuditGap
        expr: sum by (namespace) (increase(dnc_audit_gaps_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: records are missing in the audit log
          description: "The log names about {{ $value | humanize }} new gaps."
          runbook_url: docs/runbooks/DncAuditGap.md
      - alert: DncAuditUnwitnessed
        expr: max by (namespace, witness) (dnc_audit_witness_signs) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: a witness does not sign the audit log
          description: "{{ $labels.witness }} cannot be reached, or refuses."
          runbook_url: docs/runbooks/DncAuditUnwitnessed.md
      - alert: DncWebhookStuck
        expr: max by (namespace) (dnc_webhooks) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: a webhook delivers nothing
          description: "At least {{ $value }} webhooks fail or are paused."
          runbook_url: docs/runbooks/DncWebhookStuck.md
      - alert: DncInboundRefused
        expr: sum by (namespace) (increase(dnc_inbound_messages_total{outcome="refused"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: STOP messages may be lost
          description: "About {{ $value | humanize }} requests to inbound webhooks were refused."
          runbook_url: docs/runbooks/DncInboundRefused.md
