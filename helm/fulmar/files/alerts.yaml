# Alert rules for Prometheus. docs/alerts.md says what each one means and what to do.
# The rules tell shards apart by the label `job`: with the Prometheus operator each has its own; in a configuration of your own, give each shard and the offset service one.
# A rule for something that is gone compares with the last six hours, so it ends by itself six hours after something was removed on purpose.
groups:
  - name: fulmar
    rules:
      - alert: FulmarNotServing
        expr: |
          max by (namespace, job) (fulmar_broker_serving) == 0
          or
          count by (namespace, job) (max_over_time(fulmar_broker_serving[6h:5m])) unless count by (namespace, job) (fulmar_broker_serving)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No broker of {{ $labels.job }} accepts or delivers messages"
          description: "Either a majority of its replicas is down, or the log and the health page (/healthz) of those that run say why."
      - alert: FulmarOffsetServiceDown
        expr: |
          max by (namespace, job) (fulmar_log_leader{log="offset"}) == 0
          or
          count by (namespace, job) (max_over_time(fulmar_log_leader{log="offset"}[6h:5m])) unless count by (namespace, job) (fulmar_log_leader{log="offset"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The offset service {{ $labels.job }} has no leader"
          description: "Until a majority of its replicas runs, topics and groups cannot be created or changed, and a shard cannot get a new leader."
      - alert: FulmarNoRegistry
        expr: |
          count by (namespace, job) (max_over_time(fulmar_gateway_waited_calls_total[6h:5m])) unless count by (namespace, job) (fulmar_gateway_waited_calls_total)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No registry of {{ $labels.job }} runs"
          description: "Clients cannot connect. Start one: registries store nothing."
      - alert: FulmarRegistryDown
        expr: up == 0 and on (namespace, job, instance) max_over_time(fulmar_gateway_waited_calls_total[6h:5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The registry {{ $labels.instance }} is down"
          description: "Clients use the others."
      - alert: FulmarReplicaMissing
        expr: max by (namespace, job, peer) (fulmar_replication_connected) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The other replicas of {{ $labels.job }} cannot reach replica {{ $labels.peer }}"
          description: "Nothing is lost, but messages have one copy less. With three replicas, the loss of another one stops sends and deliveries."
      - alert: FulmarReplicaStuck
        expr: |
          delta(fulmar_log_committed_index[5m]) == 0
          and on (namespace, job, log) max by (namespace, job, log) (delta(fulmar_log_committed_index[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} no longer follows its leader"
          description: "It runs, but stores nothing new. Its log and its disk may say why."
      - alert: FulmarLogFault
        expr: fulmar_log_fault == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not write or read its log ({{ $labels.log }}) and accepts nothing until it is restarted"
          description: "Check the disk before you restart it. Nothing that was acknowledged is lost."
      - alert: FulmarLogDamaged
        expr: fulmar_log_damaged == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has damaged parts of the log ({{ $labels.log }})"
          description: "The event log_damaged names the places. A server with other replicas repairs them by itself. A single one goes on without the damaged messages."
      - alert: FulmarShardFull
        expr: fulmar_replication_disk_full{log="broker"} == 1 and on (namespace, job, instance) fulmar_log_sends_refused{log="broker"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses new messages, because the disk of replica {{ $labels.peer }} is full"
          description: "Consumers go on. `fulmarctl shard list` shows the free space of every replica. Make the volume larger or the retention shorter. Sends then resume by themselves."
      - alert: FulmarDiskFull
        expr: fulmar_log_space_exhausted == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: "The replica keeps what is left for acknowledgements. FulmarShardFull says whether its shard refuses sends. Make the volume larger or the retention shorter."
      - alert: FulmarDiskFillingUp
        expr: |
          kubelet_volume_stats_available_bytes / kubelet_volume_stats_capacity_bytes < 0.15
          and on (namespace, persistentvolumeclaim) label_replace(fulmar_log_disk_bytes, "persistentvolumeclaim", "data-$1", "pod", "(.+)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The volume {{ $labels.persistentvolumeclaim }} has only {{ $value | humanizePercentage }} of its space left"
          description: "When it is full, sends are refused. Make it larger, or set a lower broker.retention.bytes or broker.retention.time."
      - alert: FulmarDiskLow
        expr: fulmar_log_space_low == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has less free space than broker.disk.warn_bytes"
          description: "Sends will be refused when it has less than broker.disk.refuse_bytes, or is full. Make it larger, or the retention shorter."
      - alert: FulmarObjectStorageFails
        expr: fulmar_tier_failing == 1 or increase(fulmar_tier_read_failures_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its object storage"
          description: "New segments stay on the disk, and consumers of old messages wait. The log events object_storage_fails and message_unreadable say why."
      - alert: FulmarArchiveStalled
        expr: min by (namespace, group) (fulmar_archive_stalled_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.group }} makes no progress"
          description: "Its /healthz and its log say why."
      - alert: FulmarArchiveMissedMessages
        expr: increase(fulmar_archive_missed_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.instance }} has missed messages"
          description: "They were deleted before it read them."
      - alert: FulmarArchiveRejectsMessages
        expr: increase(fulmar_archive_rejected_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The database of the archive {{ $labels.instance }} rejects messages"
          description: "The archive's log has the reason."
      - alert: FulmarIndexUnhealthy
        expr: fulmar_index_healthy == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The index of {{ $labels.instance }} cannot be written"
          description: "Usually the disk is full. The log still has everything."
      - alert: FulmarUnreadableMessages
        expr: increase(fulmar_broker_unreadable_messages_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read some of the messages that it stored"
          description: "Usually the disk is damaged. Other messages are still delivered."
      # The counters of a group appear with its first loss, which increase() alone does not see.
      - alert: FulmarMessagesLostByRetention
        expr: increase(fulmar_broker_lost_by_retention_total[15m]) > 0 or (fulmar_broker_lost_by_retention_total > 0 unless fulmar_broker_lost_by_retention_total offset 15m)
        labels: {severity: critical}
        annotations:
          summary: "Messages of {{ $labels.topic }} were deleted before group {{ $labels.group }} had consumed them"
          description: "The group is slower than the retention allows."
      - alert: FulmarFileRefused
        expr: fulmar_security_file_refused == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not use the new {{ $labels.file }} file, because there is an error in it"
          description: "The old one stays in force until a restart. The health page (/healthz) names the error."
      - alert: FulmarIssuerAway
        expr: fulmar_security_issuer_away == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot fetch the keys of the issuer {{ $labels.issuer }}"
          description: "Tokens with known keys are still accepted, but not after a restart. The health page (/healthz) names the error."
      - alert: FulmarZoneHasMajority
        expr: |
          2 * count by (namespace, job, zone) (fulmar_zone_info and on (namespace, job, instance) fulmar_replication_connected)
          > on (namespace, job) group_left ()
          (max by (namespace, job) (count by (namespace, job, instance) (fulmar_replication_connected)) + 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} stops if the zone {{ $labels.zone }} fails"
          description: "Most of its replicas are in that zone. Spread them over three zones."
      - alert: FulmarCertificateExpires
        expr: fulmar_security_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "After that, new TLS connections fail. Replace the file or the secret; servers notice by themselves."
      - alert: FulmarSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, log, le) (rate(fulmar_log_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} for one in a hundred writes to its disk ({{ $labels.log }})"
          description: "Every send waits for such a write."
      - alert: FulmarStalled
        expr: max_over_time(fulmar_loop_longest_step_seconds[10m]) > 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stood still for {{ $value | humanizeDuration }}, while it worked on {{ $labels.work }}"
          description: "Clients waited that long, and a leader can lose its lead that way. The log event loop_stalled says whether the server computed or waited."
      # One replica of a log is backed up, so the newest of all counts. 0 means that no backup was ever made.
      - alert: FulmarBackupOld
        # A replica that starts with an empty folder has forgotten its backups. A shard that was removed needs none.
        expr: >-
          time() - (max by (namespace, job, log) (max_over_time(fulmar_backup_last_success_timestamp_seconds[14d])) > 0) > 26 * 3600
          and on (namespace, job, log) fulmar_backup_last_success_timestamp_seconds
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last good backup of {{ $labels.job }} ({{ $labels.log }}) is {{ $value | humanizeDuration }} old"
          description: "Run fulmar backup by hand: it says why it fails. fulmar backup list shows what can be restored."
      - alert: FulmarSendsRefused
        expr: sum by (instance) (rate(fulmar_broker_sends_refused_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses sends because too many are waiting"
          description: "Producers send more than the disk can take."
      - alert: FulmarGroupFallsBehind
        expr: fulmar_broker_group_lag_messages > 10000 and deriv(fulmar_broker_group_lag_messages[15m]) > 0 unless fulmar_broker_group_lag_is_guess
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value }} messages behind in {{ $labels.topic }}, and falling further behind"
          description: "`fulmarctl group describe` shows its queues and clients."
      - alert: FulmarGroupLosesMessages
        expr: |
          increase(fulmar_broker_dropped_unconsumed_total[15m]) > 0 or (fulmar_broker_dropped_unconsumed_total > 0 unless fulmar_broker_dropped_unconsumed_total offset 15m)
          or increase(fulmar_broker_given_up_total[15m]) > 0 or (fulmar_broker_given_up_total > 0 unless fulmar_broker_given_up_total offset 15m)
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} will never get some messages of {{ $labels.topic }}"
          description: "The topic was full, or a client of a broadcast group had no attempt left. `fulmarctl group describe` shows the balance."
      - alert: FulmarBalanceIsOff
        expr: increase(fulmar_broker_unexplained_messages_total[1h]) > 0 or (fulmar_broker_unexplained_messages_total > 0 unless fulmar_broker_unexplained_messages_total offset 1h)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot account for some messages"
          description: "This is a fault of Fulmar. The log event balance_does_not_add_up names the group and the topic."
      - alert: FulmarDeadLetters
        expr: increase(fulmar_broker_dead_letters_total[15m]) > 0 or (fulmar_broker_dead_letters_total > 0 unless fulmar_broker_dead_letters_total offset 15m)
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} could not process some messages of {{ $labels.topic }}: they are now dead letters"
          description: "`fulmarctl dlq list` shows them, and `fulmarctl dlq redrive` sends them again."
      - alert: FulmarTransactionsParked
        expr: fulmar_broker_parked_transactions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} transactions on {{ $labels.instance }} wait for your decision"
          description: "Their producers could not say whether to commit them. `fulmarctl transaction list --parked` shows them."
      - alert: FulmarFewDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and on (instance) fulmar_grpc_connections
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its file descriptors"
          description: "Each connection needs one or two. Raise the limit of the container or service."
