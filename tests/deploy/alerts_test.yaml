# promtool test rules: each alert fires when it should, and a quiet system is quiet.
rule_files: [../../helm/fulmar/files/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a quiet system
    interval: 1m
    input_series:
      - {series: 'fulmar_broker_serving{instance="a"}', values: '1x60'}
      - {series: 'fulmar_log_fault{instance="a",log="shard-0"}', values: '0x60'}
      - {series: 'fulmar_log_damaged{instance="a",log="shard-0"}', values: '0x60'}
      - {series: 'fulmar_log_space_exhausted{instance="a",log="shard-0"}', values: '0x60'}
      - {series: 'fulmar_log_sends_refused{instance="a",log="broker"}', values: '0x60'}
      - {series: 'fulmar_replication_disk_full{instance="a",log="broker",peer="2"}', values: '1x60'}  # another one has space
      - {series: 'fulmar_index_healthy{instance="a"}', values: '1x60'}
      - {series: 'fulmar_broker_group_lag_messages{instance="a",topic="t",group="g"}', values: '20000x60'}  # behind, but not more and more
      - {series: 'fulmar_broker_dead_letters_total{instance="a",topic="t",group="g"}', values: '7x60'}
      - {series: 'fulmar_broker_group_waiting_dead_letters{instance="a",group="g"}', values: '7x58 0 0'}  # sent again
      - {series: 'fulmar_broker_parked_transactions{instance="a"}', values: '0x60'}
      - {series: 'fulmar_security_certificate_expiry_timestamp_seconds{instance="a"}', values: '2592000x60'}  # the tests begin at time 0
      - {series: 'fulmar_log_sync_duration_seconds_bucket{instance="a",log="shard-0",le="0.01"}', values: '0+100x60'}
      - {series: 'fulmar_log_sync_duration_seconds_bucket{instance="a",log="shard-0",le="+Inf"}', values: '0+100x60'}
      - {series: 'process_open_fds{instance="other"}', values: '90x60'}  # another program's
      - {series: 'process_max_fds{instance="other"}', values: '100x60'}
      - {series: 'fulmar_log_space_low{instance="a",log="broker"}', values: '0x60'}
      - {series: 'fulmar_tier_read_failures_total{instance="a"}', values: '0x57 1 1 1'}  # a single one
      - {series: 'fulmar_loop_longest_step_seconds{instance="a",work="retention"}', values: '0.005x45 3 0.3x13'}  # a stall that is over, and short ones
    alert_rule_test:
      - {eval_time: 60m, alertname: FulmarNotServing}
      - {eval_time: 60m, alertname: FulmarLogFault}
      - {eval_time: 60m, alertname: FulmarLogDamaged}
      - {eval_time: 60m, alertname: FulmarDiskFull}
      - {eval_time: 60m, alertname: FulmarDiskLow}
      - {eval_time: 60m, alertname: FulmarObjectStorageFails}
      - {eval_time: 60m, alertname: FulmarShardFull}
      - {eval_time: 60m, alertname: FulmarIndexUnhealthy}
      - {eval_time: 60m, alertname: FulmarGroupFallsBehind}
      - {eval_time: 60m, alertname: FulmarDeadLetters}
      - {eval_time: 60m, alertname: FulmarSlowDisk}
      - {eval_time: 60m, alertname: FulmarStalled}
      - {eval_time: 60m, alertname: FulmarTransactionsParked}
      - {eval_time: 60m, alertname: FulmarFewDescriptors}
      - {eval_time: 60m, alertname: FulmarCertificateExpires}

  - name: a pod that is gone does not look stuck
    interval: 1m
    input_series:
      - {series: 'fulmar_log_committed_index{job="shard-0",instance="leader",log="broker"}', values: '0+100x10'}
      - {series: 'fulmar_log_committed_index{job="shard-0",instance="gone",log="broker"}', values: '0 0 stale'}
      - {series: 'fulmar_log_committed_index{job="shard-0",instance="stuck",log="broker"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="FulmarReplicaStuck"})
        eval_time: 3m
        exp_samples: [{labels: '{instance="stuck"}', value: 1}]

  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'fulmar_broker_serving{instance="a"}', values: '1x9 0x50'}
      - {series: 'fulmar_log_fault{instance="a",log="shard-0"}', values: '0x9 1x50'}
      - {series: 'fulmar_log_damaged{instance="a",log="shard-0"}', values: '0x9 1x50'}
      - {series: 'fulmar_log_space_exhausted{instance="a",log="shard-0"}', values: '0x9 1x50'}
      - {series: 'fulmar_log_sends_refused{instance="a",log="broker"}', values: '0x9 1x50'}
      - {series: 'fulmar_replication_disk_full{instance="a",log="broker",peer="1"}', values: '0x9 1x50'}
      - {series: 'fulmar_replication_disk_full{instance="a",log="broker",peer="2"}', values: '0x60'}
      - {series: 'fulmar_index_healthy{instance="a"}', values: '1x9 0x50'}
      - {series: 'fulmar_broker_unreadable_messages_total{instance="a"}', values: '0x9 1x50'}
      - {series: 'fulmar_broker_lost_by_retention_total{instance="a",topic="t",group="g"}', values: '0x9 5x50'}
      - {series: 'fulmar_broker_group_overdue_bytes{instance="a",topic="t",group="g"}', values: '_x9 5000x50'}
      - {series: 'fulmar_broker_group_lag_messages{instance="a",topic="t",group="g"}', values: '0+1000x60'}
      - {series: 'fulmar_broker_group_lag_messages{instance="a",topic="unread",group="new"}', values: '0+1000x60'}
      - {series: 'fulmar_broker_group_lag_is_guess{instance="a",topic="unread",group="new"}', values: '1x60'}
      - {series: 'fulmar_broker_dropped_unconsumed_total{instance="a",topic="t",group="g"}', values: '0x9 5x50'}
      - {series: 'fulmar_broker_unexplained_messages_total{instance="a"}', values: '0x9 1x50'}
      - {series: 'fulmar_broker_group_waiting_dead_letters{instance="a",group="g"}', values: '0x9 1x50'}
      - {series: 'fulmar_broker_sends_refused_total{instance="a"}', values: '0+60x60'}
      - {series: 'fulmar_log_sync_duration_seconds_bucket{instance="a",log="shard-0",le="0.1"}', values: '0x60'}
      - {series: 'fulmar_log_sync_duration_seconds_bucket{instance="a",log="shard-0",le="0.3"}', values: '0+100x60'}
      - {series: 'fulmar_log_sync_duration_seconds_bucket{instance="a",log="shard-0",le="+Inf"}', values: '0+100x60'}
      - {series: 'fulmar_broker_parked_transactions{instance="a"}', values: '2x60'}
      - {series: 'fulmar_offset_logs_with_lost_data{instance="a"}', values: '0x9 1x50'}
      - {series: 'fulmar_offset_set_aside{instance="a"}', values: '0x9 1x50'}
      - {series: 'fulmar_offset_awaited_shards{instance="a"}', values: '0x9 1x50'}
      - {series: 'fulmar_broker_overdue_transaction_age_seconds{instance="a",topic="t",client="c"}', values: '60+60x60'}
      - {series: 'fulmar_broker_delay_levels{instance="a",levels="1s 1d"}', values: '1x60'}
      - {series: 'fulmar_broker_delay_levels{instance="b",levels="1s"}', values: '1x60'}
      - {series: 'fulmar_refused_lasting_timestamp_seconds{instance="a",call="send",topic="t",reason="FORBIDDEN",client="c"}', values: '0+60x60'}
      - {series: 'fulmar_refused_lasting_timestamp_seconds{instance="a",call="send",topic="over",reason="FORBIDDEN",client="c"}', values: '0+60x5 300x54'}
      - {series: 'fulmar_refused_lasting_timestamp_seconds{instance="a",call="send",topic="new",reason="FORBIDDEN",client="c"}', values: '_x13 780+60x46'}
      - {series: 'fulmar_security_certificate_expiry_timestamp_seconds{instance="a"}', values: '86400x60'}
      - {series: 'process_open_fds{instance="a"}', values: '90x60'}
      - {series: 'process_max_fds{instance="a"}', values: '100x60'}
      - {series: 'fulmar_grpc_connections{instance="crowded"}', values: '450x60'}
      - {series: 'fulmar_grpc_max_connections{instance="crowded"}', values: '456x60'}
      - {series: 'fulmar_grpc_connections{instance="a"}', values: '80x60'}
      - {series: 'fulmar_log_space_low{instance="a",log="broker"}', values: '1x60'}
      - {series: 'fulmar_tier_failing{instance="a"}', values: '1x60'}
      - {series: 'fulmar_tier_read_failures_total{instance="b"}', values: '0+1x60'}
      - {series: 'fulmar_archive_stalled_seconds{instance="a",group="stuck"}', values: '0+60x60'}
      - {series: 'fulmar_archive_stalled_seconds{instance="b",group="with-standby"}', values: '0+60x60'}
      - {series: 'fulmar_archive_stalled_seconds{instance="c",group="with-standby"}', values: '0x60'}
      - {series: 'fulmar_loop_longest_step_seconds{instance="a",work="retention"}', values: '0x9 3 0x49'}
      - {series: 'fulmar_archive_missed_total{instance="a"}', values: '0x9 1x50'}
      - {series: 'fulmar_archive_rejected_total{instance="a"}', values: '0x9 1x50'}
    promql_expr_test:
      # One line for each alert that is on after a quarter of an hour; a name that is missing here is an alert that never fires.
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FulmarNotServing"}', value: 1}
          - {labels: '{alertname="FulmarLogFault"}', value: 1}
          - {labels: '{alertname="FulmarLogDamaged"}', value: 1}
          - {labels: '{alertname="FulmarDiskFull"}', value: 1}
          - {labels: '{alertname="FulmarDiskLow"}', value: 1}
          - {labels: '{alertname="FulmarObjectStorageFails"}', value: 2}
          - {labels: '{alertname="FulmarArchiveStalled"}', value: 1}
          - {labels: '{alertname="FulmarArchiveMissedMessages"}', value: 1}
          - {labels: '{alertname="FulmarArchiveRejectsMessages"}', value: 1}
          - {labels: '{alertname="FulmarShardFull"}', value: 1}
          - {labels: '{alertname="FulmarIndexUnhealthy"}', value: 1}
          - {labels: '{alertname="FulmarUnreadableMessages"}', value: 1}
          - {labels: '{alertname="FulmarBacklogOverdue"}', value: 1}
          - {labels: '{alertname="FulmarMessagesLostByRetention"}', value: 1}
          - {labels: '{alertname="FulmarGroupLosesMessages"}', value: 1}
          - {labels: '{alertname="FulmarBalanceIsOff"}', value: 1}
          - {labels: '{alertname="FulmarDeadLetters"}', value: 1}
          - {labels: '{alertname="FulmarSendsRefused"}', value: 1}
          - {labels: '{alertname="FulmarSlowDisk"}', value: 1}
          - {labels: '{alertname="FulmarStalled"}', value: 1}
          - {labels: '{alertname="FulmarTransactionsParked"}', value: 1}
          - {labels: '{alertname="FulmarDataLost"}', value: 1}
          - {labels: '{alertname="FulmarSetAside"}', value: 1}
          - {labels: '{alertname="FulmarOffsetServiceRecovering"}', value: 1}
          - {labels: '{alertname="FulmarTransactionsStayOpen"}', value: 1}
          - {labels: '{alertname="FulmarClientsRefused"}', value: 1}
          - {labels: '{alertname="FulmarDelayLevelsDiffer"}', value: 1}
          - {labels: '{alertname="FulmarFewDescriptors"}', value: 2}
          - {labels: '{alertname="FulmarCertificateExpires"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname="FulmarGroupFallsBehind"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="FulmarGroupFallsBehind"}', value: 1}

  - name: the first loss of a group makes its counter appear, and raises an alert for a while
    interval: 1m
    input_series:
      - {series: 'fulmar_broker_lost_by_retention_total{instance="a",topic="t",group="g"}', values: '_x30 20x90'}
      - {series: 'fulmar_broker_dropped_unconsumed_total{instance="a",topic="t",group="g"}', values: '_x30 15x90'}
      - {series: 'fulmar_broker_unexplained_messages_total{instance="a",topic="t",group="g"}', values: '_x30 1x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="FulmarMessagesLostByRetention"}', value: 1}
          - {labels: '{alertname="FulmarGroupLosesMessages"}', value: 1}
          - {labels: '{alertname="FulmarBalanceIsOff"}', value: 1}
      - expr: ALERTS
        eval_time: 100m
        exp_samples: []

  - name: dead letters raise one alert for as long as they wait, also through changes of leader
    interval: 1m
    input_series:
      - {series: 'fulmar_broker_group_waiting_dead_letters{job="shard-0",instance="a",group="g"}', values: '30x30 stale'}
      - {series: 'fulmar_broker_group_waiting_dead_letters{job="shard-0",instance="b",group="g"}', values: '_x33 30x17 stale'}
      - {series: 'fulmar_broker_group_waiting_dead_letters{job="shard-0",instance="c",group="g"}', values: '_x50 30x9 0x9'}
      - {series: 'fulmar_broker_group_waiting_dead_letters{job="shard-1",instance="d",group="g"}', values: '8x59 0x9'}
    alert_rule_test:
      - &dead_letters_wait
        eval_time: 25m
        alertname: FulmarDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, group: g}
            exp_annotations:
              summary: "Group g could not process some messages: 38 dead letters wait"
              description: >-
                `fulmarctl dlq list GROUP` shows them. Once the cause is fixed, `fulmarctl dlq retry GROUP` gives them back to the group.
                `fulmarctl dlq dismiss GROUP` gives them up.
      - {<<: *dead_letters_wait, eval_time: 32m}  # no leader
      - {<<: *dead_letters_wait, eval_time: 50m}  # two were scraped as leaders
      - {eval_time: 60m, alertname: FulmarDeadLetters}

  - name: a backup of any replica counts for 26 hours
    interval: 5m
    input_series:
      - {series: 'fulmar_backup_last_success_timestamp_seconds{job="a",instance="a-0",log="broker"}', values: '1x340'}
      - {series: 'fulmar_backup_last_success_timestamp_seconds{job="a",instance="a-1",log="broker"}', values: '3600x340'}
      - {series: 'fulmar_backup_last_success_timestamp_seconds{job="never",instance="b-0",log="broker"}', values: '0x340'}
      - {series: 'fulmar_backup_last_success_timestamp_seconds{job="emptied",instance="c-0",log="broker"}', values: '3600x20 0x320'}
      - {series: 'fulmar_backup_last_success_timestamp_seconds{job="removed",instance="d-0",log="broker"}', values: '3600x20'}
    alert_rule_test:
      - {eval_time: 27h, alertname: FulmarBackupOld}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", alertname="FulmarBackupOld"})
        eval_time: 28h
        exp_samples:
          - {labels: '{alertname="FulmarBackupOld",job="a"}', value: 1}
          - {labels: '{alertname="FulmarBackupOld",job="emptied"}', value: 1}
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", alertname="FulmarBackupMissing"})
        eval_time: 28h
        exp_samples:
          - {labels: '{alertname="FulmarBackupMissing",job="never"}', value: 1}

  - name: a cluster without any backup is left alone, and a retention that waits is named
    interval: 5m
    input_series:
      - {series: 'fulmar_backup_last_success_timestamp_seconds{job="a",instance="a-0",log="broker"}', values: '0x340'}
      - {series: 'fulmar_broker_retention_waits{job="a",instance="a-0"}', values: '1x340'}
      - {series: 'fulmar_broker_retention_waits{job="b",instance="b-0"}', values: '1x20 0x320'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing", alertname=~"FulmarBackupMissing|FulmarRetentionWaits"})
        eval_time: 28h
        exp_samples:
          - {labels: '{alertname="FulmarRetentionWaits",job="a"}', value: 1}

  - name: a clock that is ahead or behind is named, unless it is set at once
    interval: 30s
    input_series:
      - {series: 'fulmar_clock_ahead_seconds{instance="ahead"}', values: '3600x10'}
      - {series: 'fulmar_clock_ahead_seconds{instance="behind"}', values: '-60x10'}
      - {series: 'fulmar_clock_ahead_seconds{instance="set"}', values: '60 0x9'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertstate="firing", alertname="FulmarClockDiffers"})
        eval_time: 3m
        exp_samples:
          - {labels: '{instance="ahead"}', value: 1}
          - {labels: '{instance="behind"}', value: 1}

  - name: a replica with a slow disk or a bad network is named, also across a change of leader
    interval: 30s
    input_series:
      - {series: 'fulmar_replication_slow_disk{job="a",instance="a-0",log="broker",peer="1"}', values: '1 stale'}
      - {series: 'fulmar_replication_slow_disk{job="a",instance="a-1",log="broker",peer="1"}', values: '_ 1x9'}
      - {series: 'fulmar_replication_slow_disk{job="a",instance="a-1",log="broker",peer="2"}', values: '0 1 0x8'}
      - {series: 'fulmar_replication_bad_network{job="a",instance="a-1",log="broker",peer="3"}', values: '1x10'}
    promql_expr_test:
      - expr: count by (alertname, peer) (ALERTS{alertstate="firing", alertname=~"FulmarReplica(SlowDisk|BadNetwork)"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="FulmarReplicaSlowDisk",peer="1"}', value: 1}
          - {labels: '{alertname="FulmarReplicaBadNetwork",peer="3"}', value: 1}

  - name: a zone with most replicas of a shard is named, and so is an issuer that is away
    interval: 1m
    input_series:
      - {series: 'fulmar_zone_info{job="spread",instance="spread-1",zone="a"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="spread",instance="spread-1",peer="2"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="spread",instance="spread-1",peer="3"}', values: '1x30'}
      - {series: 'fulmar_zone_info{job="spread",instance="spread-2",zone="b"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="spread",instance="spread-2",peer="1"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="spread",instance="spread-2",peer="3"}', values: '1x30'}
      - {series: 'fulmar_zone_info{job="spread",instance="spread-3",zone="c"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="spread",instance="spread-3",peer="1"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="spread",instance="spread-3",peer="2"}', values: '1x30'}
      - {series: 'fulmar_zone_info{job="crowded",instance="crowded-1",zone="a"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="crowded",instance="crowded-1",peer="2"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="crowded",instance="crowded-1",peer="3"}', values: '1x30'}
      - {series: 'fulmar_zone_info{job="crowded",instance="crowded-2",zone="b"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="crowded",instance="crowded-2",peer="1"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="crowded",instance="crowded-2",peer="3"}', values: '1x30'}
      - {series: 'fulmar_zone_info{job="crowded",instance="crowded-3",zone="a"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="crowded",instance="crowded-3",peer="1"}', values: '1x30'}
      - {series: 'fulmar_replication_connected{job="crowded",instance="crowded-3",peer="2"}', values: '1x30'}
      - {series: 'fulmar_zone_info{job="single",instance="single-1",zone="a"}', values: '1x30'}
      - {series: 'fulmar_security_issuer_away{job="registry",instance="r",issuer="company"}', values: '0x10 1x20'}
    promql_expr_test:
      - expr: count by (alertname, job, zone) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="FulmarZoneHasMajority",job="crowded",zone="a"}', value: 1}
          - {labels: '{alertname="FulmarIssuerAway",job="registry"}', value: 1}
