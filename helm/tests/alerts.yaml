# For each alert: what Prometheus has seen when it fires, and what it has seen when it stays quiet. A sample a minute; at: when.

DncChecksSlow:
  fires:
    at: 30m
    series: &slow
      dnc_check_duration_seconds_bucket{api="grpc",le="0.05"}: 0+90x60
      dnc_check_duration_seconds_bucket{api="grpc",le="0.1"}: 0+100x60
      dnc_check_duration_seconds_bucket{api="grpc",le="+Inf"}: 0+100x60
  quiet:
    at: 30m
    series: &fast
      dnc_check_duration_seconds_bucket{api="grpc",le="0.05"}: 0+100x60
      dnc_check_duration_seconds_bucket{api="grpc",le="0.1"}: 0+100x60
      dnc_check_duration_seconds_bucket{api="grpc",le="+Inf"}: 0+100x60

DncChecksVerySlow:
  fires:
    at: 30m
    series:
      dnc_check_duration_seconds_bucket{api="grpc",le="0.1"}: 0+90x60
      dnc_check_duration_seconds_bucket{api="grpc",le="0.25"}: 0+100x60
      dnc_check_duration_seconds_bucket{api="grpc",le="+Inf"}: 0+100x60
  quiet: {at: 30m, series: *slow}

DncChecksUnavailable:
  fires:
    at: 10m
    series:
      dnc_checks_total{verdict="clear",api="grpc"}: 0+900x60
      dnc_checks_total{verdict="unknown_unavailable",api="grpc"}: 0+10x60
  quiet:
    at: 10m
    series:
      dnc_checks_total{verdict="clear",api="grpc"}: 0+900x60
      dnc_checks_total{verdict="unknown_unavailable",api="grpc"}: "0x60"
      dnc_checks_total{verdict="unknown_stale",api="grpc"}: 0+10x60

DncErrorBudgetFastBurn:
  fires:
    at: 30m
    series:
      dnc_checks_total{verdict="clear",api="grpc"}: 0+10000x120
      dnc_checks_total{verdict="unknown_unavailable",api="grpc"}: 0+4x120
      dnc_router_refused_total{what="request"}: 0+4x120
  quiet:
    at: 90m
    series: &slow_burn
      dnc_checks_total{verdict="clear",api="grpc"}: 0+10000x120
      dnc_checks_total{verdict="unknown_unavailable",api="grpc"}: 0+4x120

DncErrorBudgetSlowBurn:
  fires: {at: 90m, series: *slow_burn}
  quiet:
    at: 90m
    series:
      dnc_checks_total{verdict="clear",api="grpc"}: 0+100000x120
      dnc_checks_total{verdict="unknown_unavailable",api="grpc"}: 0+4x120
      dnc_checks_total{verdict="unknown_stale",api="grpc"}: 0+1000x120
      dnc_router_refused_total{what="share"}: 0+1000x120

DncChecksUnknown:
  fires:
    at: 30m
    series:
      dnc_checks_total{verdict="clear",api="grpc"}: 0+70x60
      dnc_checks_total{verdict="unknown_stale",api="grpc"}: 0+15x60
      dnc_checks_total{verdict="unknown_not_covered",api="rest"}: 0+15x60
  quiet:
    at: 30m
    series:
      dnc_checks_total{verdict="clear",api="grpc"}: 0+90x60
      dnc_checks_total{verdict="unknown_stale",api="grpc"}: 0+10x60
      # Of what is no number nothing can be known; it does not count.
      dnc_checks_total{verdict="invalid",api="grpc"}: 0+900x60

DncFilterErrors:
  fires:
    at: 30m
    series:
      dnc_node_filter_false_hits{node="1"}: 100x60
      dnc_node_filter_misses{node="1"}: 200000x60
  quiet:
    at: 30m
    series:
      dnc_node_filter_false_hits{node="1"}: 10x60
      dnc_node_filter_misses{node="1"}: 200000x60
      # One in ten, of so few that it says nothing.
      dnc_node_filter_false_hits{node="2"}: 1x60
      dnc_node_filter_misses{node="2"}: 9x60

DncNotResident:
  fires:
    at: 10m
    series: {'dnc_node_replicas{node="1"}': 16x60, 'dnc_node_replicas_resident{node="1"}': 14x60}
  quiet:
    at: 10m
    series: {'dnc_node_replicas{node="1"}': 16x60, 'dnc_node_replicas_resident{node="1"}': 15x60}

DncSourceRateLimited:
  fires: {at: 20m, series: {dnc_source_rate_limited_total: 0x10 1x50}}
  quiet: {at: 20m, series: {dnc_source_rate_limited_total: 7x60}}

DncSyncFailed:
  fires: {at: 20m, series: {'dnc_syncs_total{outcome="failed"}': 0x10 1x50}}
  quiet: {at: 20m, series: {'dnc_syncs_total{outcome="failed"}': 3x60, 'dnc_syncs_total{outcome="done"}': 0+1x60}}

DncSyncHeld:
  fires: {at: 20m, series: {'dnc_syncs_total{outcome="held"}': 0x10 1x50}}
  quiet: {at: 20m, series: {'dnc_syncs_total{outcome="held"}': "0x60"}}

DncListAgeing:
  fires: {at: 5m, series: {'dnc_registry_stale_in_days{registry="federal"}': 4x60}}
  quiet:
    at: 5m
    series:
      dnc_registry_stale_in_days{registry="federal"}: 20x60
      dnc_registry_stale_in_days{registry="old"}: -1x60

DncListStale:
  fires: {at: 5m, series: {'dnc_registry_stale_in_days{registry="federal"}': -1x60}}
  quiet: {at: 5m, series: {'dnc_registry_stale_in_days{registry="federal"}': 1x60}}

DncSuppressionsGrowFast:
  fires:
    at: 25h
    series: {'dnc_suppressions_total{op="add",outcome="done"}': 0+1x1439 1500+100x120}
  quiet:
    at: 25h
    # As many, but as on any other day; and many that failed.
    series:
      dnc_suppressions_total{op="add",outcome="done"}: 0+100x1600
      dnc_suppressions_total{op="add",outcome="failed"}: 0x1439 0+1000x120

DncMemoryHigh:
  fires:
    at: 20m
    series: {'process_resident_memory_bytes{instance="a"}': 900x60, 'dnc_memory_limit_bytes{instance="a"}': 1000x60}
  quiet:
    at: 20m
    series:
      process_resident_memory_bytes{instance="a"}: 700x60
      dnc_memory_limit_bytes{instance="a"}: 1000x60
      # Of another program.
      process_resident_memory_bytes{instance="b"}: 900x60

DncUnderReplicated:
  fires:
    at: 20m
    series:
      dnc_catalog_replicas{voter="1"}: 48x60
      dnc_node_replicas{node="1"}: 16x60
      dnc_node_replicas{node="2"}: 16x60
      dnc_node_replicas_failed{node="1"}: "0x60"
  quiet:
    at: 20m
    series:
      dnc_catalog_replicas{voter="1"}: 48x60
      dnc_catalog_replicas{voter="2"}: 48x60
      dnc_node_replicas{node="1"}: 16x60
      dnc_node_replicas{node="2"}: 16x60
      # One more than it should, while a replica moves.
      dnc_node_replicas{node="3"}: 17x60
      dnc_node_replicas_failed{node="1"}: "0x60"

DncShardsWithoutLeader:
  fires: {at: 5m, series: {'dnc_node_replicas_without_leader{node="1"}': 2x60}}
  quiet: {at: 5m, series: {'dnc_node_replicas_without_leader{node="1"}': "0x60"}}

DncNoMetaQuorum:
  fires:
    at: 10m
    # The one that led cannot be reached, and of its end nobody was told.
    series:
      up{job="dnc-meta",instance="1"}: 1x60
      up{job="dnc-meta",instance="2"}: "0x60"
      up{job="dnc-meta",instance="3"}: "0x60"
      dnc_meta_is_leader{voter="1"}: "0x60"
  quiet:
    at: 10m
    series:
      up{job="dnc-meta",instance="1"}: 1x60
      up{job="dnc-meta",instance="2"}: 1x60
      up{job="dnc-meta",instance="3"}: "0x60"
      dnc_meta_is_leader{voter="1"}: "0x60"
      dnc_meta_is_leader{voter="2"}: 1x60

DncDiskFilling:
  fires: {at: 20m, series: {'dnc_disk_free_bytes{instance="a"}': 100x60, 'dnc_disk_bytes{instance="a"}': 1000x60}}
  quiet: {at: 20m, series: {'dnc_disk_free_bytes{instance="a"}': 200x60, 'dnc_disk_bytes{instance="a"}': 1000x60}}

DncDiskFull:
  fires: {at: 5m, series: {'dnc_disk_free_bytes{instance="a"}': 40x60, 'dnc_disk_bytes{instance="a"}': 1000x60}}
  quiet: {at: 5m, series: {'dnc_disk_free_bytes{instance="a"}': 100x60, 'dnc_disk_bytes{instance="a"}': 1000x60}}

DncTakesNoWrites:
  fires:
    at: 5m
    series: {'dnc_node_disk_ill{node="1",instance="a"}': 1x60, 'dnc_node_disk_ill{node="2",instance="b"}': "0x60"}
  quiet:
    at: 5m
    series:
      dnc_node_disk_ill{node="1",instance="a"}: "0x60"
      # A disk that stalled for a moment.
      dnc_node_disk_ill{node="2",instance="b"}: 0x3 1 0x56
      dnc_meta_disk_ill{voter="1",instance="c"}: "0x60"

DncProcessDown:
  fires: {at: 5m, series: {'up{job="dnc-node",instance="a"}': "0x60"}}
  quiet: {at: 5m, series: {'up{job="dnc-node",instance="a"}': 1x60, 'up{job="other",instance="b"}': "0x60"}}

DncRequestsRefused:
  fires: {at: 20m, series: {'dnc_router_refused_total{what="request"}': 0+120x60}}
  quiet: {at: 20m, series: {'dnc_router_refused_total{what="request"}': 0+6x60}}

DncClockWrong:
  fires: {at: 10m, series: {'dnc_clock_off_seconds{instance="a",of="router"}': "-864000x60", 'dnc_clock_off_seconds{instance="b",of="router"}': "0x60"}}
  quiet: {at: 10m, series: {'dnc_clock_off_seconds{instance="a",of="router"}': "0x60", 'dnc_clock_off_seconds{instance="a",of="nodes"}': "0x60"}}

DncZoneCritical:
  fires: {at: 40m, series: {'dnc_zones_critical{instance="a"}': "1x60", 'dnc_zones{instance="a"}': "3x60"}}
  quiet: {at: 40m, series: {'dnc_zones_critical{instance="a"}': "1x60", 'dnc_zones{instance="a"}': "2x60"}}

DncClockJumped:
  fires: {at: 10m, series: {'dnc_clock_jump_seconds{instance="a"}': "172800x60"}}
  quiet: {at: 10m, series: {'dnc_clock_jump_seconds{instance="a"}': "0x60"}}

DncCertificateEnds:
  fires:
    at: 10m
    series:
      dnc_certificate_expires_seconds{instance="a",certificate="own",ends="2026-12-31"}: 1200000-60x60
      dnc_certificate_expires_seconds{instance="a",certificate="ca",ends="2035-12-31"}: 90000000-60x60
  quiet:
    at: 10m
    series:
      dnc_certificate_expires_seconds{instance="a",certificate="own",ends="2027-12-31"}: 30000000-60x60
      dnc_certificate_expires_seconds{instance="b",certificate="issued",ends="2026-12-31"}: 800000-60x60
      dnc_certificate_renewal_failing{instance="b"}: "0x60"
      dnc_certificate_expires_seconds{instance="a",certificate="ca",ends="2035-12-31"}: 90000000-60x60

DncBackupLag:
  fires: {at: 5m, series: {'dnc_backup_lag_seconds{instance="a"}': 5+60x60, 'dnc_backup_lag_seconds{instance="b"}': 7+60x60}}
  quiet: {at: 5m, series: {'dnc_backup_lag_seconds{instance="a"}': 5x60, 'dnc_backup_lag_seconds{instance="b"}': 7+60x60}}

DncBackupOverdue:
  fires: {at: 7h, series: {'dnc_backup_due_timestamp_seconds{instance="a"}': 600x600, 'dnc_backup_due_timestamp_seconds{instance="b"}': "0x600"}}
  quiet: {at: 7h, series: {'dnc_backup_due_timestamp_seconds{instance="a"}': 7200x600, 'dnc_backup_due_timestamp_seconds{instance="b"}': "0x600"}}

DncReplacementConflict:
  fires: {at: 5m, series: {'dnc_replacement_conflicts{instance="a"}': "0x60", 'dnc_replacement_conflicts{instance="b"}': 1x60}}
  quiet: {at: 5m, series: {'dnc_replacement_conflicts{instance="a"}': "0x60"}}

DncDamagedAnswers:
  fires: {at: 5m, series: {dnc_node_damaged_answers_total: "0x60", dnc_node_damage_total: 1x60}}
  quiet: {at: 5m, series: {dnc_node_damaged_answers_total: "0x60"}}

DncCountsLost:
  fires: {at: 20m, series: {dnc_counts_lost_total: 0x10 5x50}}
  quiet: {at: 20m, series: {dnc_counts_lost_total: 5x60}}

DncAuditBehind:
  fires: {at: 20m, series: {'dnc_audit_archived_timestamp_seconds{instance="a"}': 60x60}}
  quiet: {at: 20m, series: {'dnc_audit_archived_timestamp_seconds{instance="a"}': 60x60, 'dnc_audit_archived_timestamp_seconds{instance="b"}': 0+60x60}}

DncAuditGap:
  fires: {at: 20m, series: {dnc_audit_gaps_total: 0x10 1x50}}
  quiet: {at: 20m, series: {dnc_audit_gaps_total: 1x60}}

DncAuditUnwitnessed:
  fires: {at: 70m, series: {'dnc_audit_witness_signs{witness="w"}': "0x90"}}
  quiet: {at: 70m, series: {'dnc_audit_witness_signs{witness="w"}': 0x50 1 0x40}}

DncWebhookStuck:
  fires: {at: 20m, series: {'dnc_webhooks{state="failing"}': 1x9 0x50, 'dnc_webhooks{state="paused"}': 0x9 1x50}}
  quiet: {at: 20m, series: {'dnc_webhooks{state="failing"}': 1x9 0x50, 'dnc_webhooks{state="paused"}': "0x60"}}

DncWebhookBehind:
  fires: {at: 40m, series: {dnc_webhook_backlog_age_seconds: 0+60x60, dnc_webhook_parked_events: "0x60"}}
  quiet: {at: 40m, series: {dnc_webhook_backlog_age_seconds: 600x60, dnc_webhook_parked_events: 0x30 1x5 0x25}}

DncInboundRefused:
  fires: {at: 20m, series: {'dnc_inbound_messages_total{outcome="refused"}': 0x10 1x50}}
  quiet: {at: 20m, series: {'dnc_inbound_messages_total{outcome="refused"}': "0x60", 'dnc_inbound_messages_total{outcome="opt_out"}': 0+1x60}}
