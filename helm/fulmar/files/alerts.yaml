# Alert rules for Prometheus. After a change, run tools/manual/write-alerts, which makes docs/alerts.md from them. A new alert needs a row in docs/operations.md.
# Annotations: `summary` says what has happened, and `description` what to do. `impact` marks the alerts to look at first, and `details` is Markdown that is too long for a notification.
# The rules tell shards apart by the label `job`: with the Prometheus operator each has its own.
# In a configuration of your own, give each shard and the offset service one, or all peers the same.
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
          description: >-
            A majority of its replicas may be down. Or the broker is still reading its log after a start, has no disk space, or has a damaged index.
            `fulmarctl cluster status` names the cause. See docs/repair.md#a-shard-or-the-offset-service-does-not-serve.
          impact: "Clients are affected now"
      - alert: FulmarOffsetServiceDown
        expr: |
          max by (namespace, job) (fulmar_log_leader{log="offset"}) == 0
          or
          count by (namespace, job) (max_over_time(fulmar_log_leader{log="offset"}[6h:5m])) unless count by (namespace, job) (fulmar_log_leader{log="offset"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The offset service {{ $labels.job }} has no leader"
          description: >-
            A majority of its replicas is down, so start one of them again. Until then, messages still flow, but nobody can create or change topics and
            groups. If a shard gets a new leader meanwhile, that leader stores sends, but delivers nothing. See
            docs/repair.md#a-shard-or-the-offset-service-does-not-serve.
          impact: "Clients are affected now"
      - alert: FulmarNoRegistry
        expr: |
          count by (namespace, job) (max_over_time(fulmar_gateway_waited_calls_total[6h:5m])) unless count by (namespace, job) (fulmar_gateway_waited_calls_total)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No registry of {{ $labels.job }} runs"
          description: >-
            Clients find no broker, and with `routes: gateway` no message gets through at all. Start new registries: they store nothing.
          impact: "Clients are affected now"
      - alert: FulmarRegistryDown
        expr: up == 0 and on (namespace, job, instance) max_over_time(fulmar_gateway_waited_calls_total[6h:5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The registry {{ $labels.instance }} is down"
          description: >-
            Clients use the others. Its log says why it ended.
          impact: "One more failure would affect clients"
      - alert: FulmarReplicaMissing
        expr: max by (namespace, job, peer) (fulmar_replication_connected) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The other replicas of {{ $labels.job }} cannot reach replica {{ $labels.peer }}"
          description: >-
            Nothing is lost, and the replica catches up by itself when it is back. Until then, a shard of three replicas stops if it loses another
            one. In Kubernetes, replica 1 is the pod whose name ends with `-0`. If the machine is gone for good, see docs/repair.md#replace-a-node.
          impact: "One more failure would affect clients"
      - alert: FulmarReplicaStuck
        expr: |
          delta(fulmar_log_committed_index[5m]) == 0 and fulmar_log_committed_index
          and on (namespace, job, log) max by (namespace, job, log) (delta(fulmar_log_committed_index[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} no longer follows its leader"
          description: >-
            It runs, but has stored nothing for five minutes while its leader has. Check its log, its disk, and the network between the replicas.
          impact: "One more failure would affect clients"
      - alert: FulmarLogFault
        expr: fulmar_log_fault == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not write its log ({{ $labels.log }}) and accepts nothing until it is restarted"
          description: >-
            A write failed, so it is unknown what the disk holds. Nothing that was acknowledged is lost. Check the disk, and then restart the server.
            See docs/repair.md#a-failing-disk.
          impact: "Clients are affected now"
      - alert: FulmarLogDamaged
        expr: fulmar_log_damaged == 1 or increase(fulmar_log_repairs_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has damaged parts of the log ({{ $labels.log }})"
          description: >-
            The disk is failing, so check it. The log event `log_damaged` names the file and the byte. A server repairs itself from any replica that
            has a good copy, and this alert ends an hour later. Without one, it delivers all other messages, and the status says `log_damaged`. See
            docs/repair.md#a-failing-disk.
      - alert: FulmarShardFull
        expr: fulmar_replication_disk_full{log="broker"} == 1 and on (namespace, job, instance) fulmar_log_sends_refused{log="broker"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses new messages, because the disk of replica {{ $labels.peer }} is full"
          description: >-
            The leader's disk is full, or so many others are that no majority can store messages. Deliveries and acknowledgements go on, because each
            replica keeps a reserve for them. Make the volume larger, or give up a topic's oldest messages with `fulmarctl topic update TOPIC
            --retention-bytes SIZE`. Sends resume by themselves once there is room. See docs/repair.md#a-full-disk.
          impact: "Clients are affected now"
      - alert: FulmarDiskFull
        expr: fulmar_log_space_exhausted == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: >-
            This replica stores no more messages, and keeps what is left for acknowledgements. Clients notice nothing while its leader and a majority
            have space; otherwise, FulmarShardFull fires too. Make room, and the replica catches up by itself. See docs/repair.md#a-full-disk.
          impact: "One more failure would affect clients"
      - alert: FulmarDiskFillingUp
        expr: |
          kubelet_volume_stats_available_bytes / kubelet_volume_stats_capacity_bytes < 0.15
          and on (namespace, persistentvolumeclaim) label_replace(fulmar_log_disk_bytes, "persistentvolumeclaim", "data-$1", "pod", "(.+)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The volume {{ $labels.persistentvolumeclaim }} has only {{ $value | humanizePercentage }} of its space left"
          description: >-
            When it is full, sends are refused, so make room now. This rule needs the metrics of the kubelet, so it works only in Kubernetes. See
            docs/repair.md#a-full-disk.
          impact: "One more failure would affect clients"
      - alert: FulmarDiskLow
        expr: fulmar_log_space_low == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has less free space than broker.disk.warn_bytes"
          description: >-
            Nothing is refused yet. Sends will be when the disk has less than `broker.disk.refuse_bytes`, or is full. So make room now. See
            docs/repair.md#a-full-disk.
          impact: "One more failure would affect clients"
      - alert: FulmarObjectStorageFails
        expr: fulmar_tier_failing == 1 or increase(fulmar_tier_read_failures_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its object storage"
          description: >-
            Sends and current consumers go on, but new segments stay on the disk, and consumers of old messages wait. The log events
            `object_storage_fails` and `message_unreadable` name the object and the reason. See docs/storage.md#when-the-storage-fails.
          impact: "One more failure would affect clients"
      - alert: FulmarArchiveStalled
        expr: min by (namespace, group) (fulmar_archive_stalled_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.group }} makes no progress"
          description: >-
            Its `/healthz` and its log say why. Repair it before the retention deletes what it has not stored. See docs/archive.md#watching-it.
      - alert: FulmarArchiveMissedMessages
        expr: increase(fulmar_archive_missed_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The archive {{ $labels.instance }} has missed messages"
          description: >-
            They were deleted before it read them. Give their topic a longer retention, or `--keep-unconsumed`.
      - alert: FulmarArchiveRejectsMessages
        expr: increase(fulmar_archive_rejected_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The database of the archive {{ $labels.instance }} rejects messages"
          description: >-
            The archive's log has the reason, such as a constraint. See docs/archive.md#messages-that-the-database-rejects.
      - alert: FulmarIndexUnhealthy
        expr: fulmar_index_healthy == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The index of {{ $labels.instance }} cannot be written"
          description: >-
            RocksDB, which stores the index, refuses writes, usually because the disk is full. The log still has everything, and the index recovers by
            itself. If it does not, rebuild it. See docs/repair.md#rebuild-an-index.
      - alert: FulmarUnreadableMessages
        expr: increase(fulmar_broker_unreadable_messages_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read some of the messages that it stored"
          description: >-
            Usually the disk is damaged. The log event `message_unreadable` names the place. Other messages are still delivered, and the server tries
            the affected ones again every minute. See docs/repair.md#a-failing-disk.
      # The counters of a group appear with its first loss, which increase() alone does not see.
      - alert: FulmarMessagesLostByRetention
        expr: increase(fulmar_broker_lost_by_retention_total[15m]) > 0 or (fulmar_broker_lost_by_retention_total > 0 unless fulmar_broker_lost_by_retention_total offset 15m)
        labels: {severity: critical}
        annotations:
          summary: "Messages of {{ $labels.topic }} were deleted before group {{ $labels.group }} had consumed them"
          description: >-
            The messages reached a limit of their topic, or the age up to which unconsumed ones are kept. Make the consumers faster, or raise that
            limit. See docs/on-call.md#a-group-loses-messages.
      - alert: FulmarBacklogOverdue
        expr: sum by (namespace, group, topic) (fulmar_broker_group_overdue_bytes) > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} keeps {{ $value | humanize1024 }}B of {{ $labels.topic }} beyond the retention"
          description: >-
            The messages stay until the group has finished them, and the topic refuses sends before they fill the disk. Start or add consumers.
            If nobody needs the messages, run `fulmarctl subscription delete {{ $labels.group }} {{ $labels.topic }}`, or for dead letters
            `fulmarctl dlq dismiss {{ $labels.group }}`. If only one of its consumers is gone for good, run
            `fulmarctl subscription update {{ $labels.group }} {{ $labels.topic }} --from-members` instead. See docs/on-call.md#a-group-keeps-old-messages.
      - alert: FulmarFileRefused
        expr: fulmar_security_file_refused == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not use the new {{ $labels.file }} file, because there is an error in it"
          description: >-
            The server goes on with the old file, but would not start again with the new one. Correct the error that `/healthz` names.
      - alert: FulmarIssuerAway
        expr: fulmar_security_issuer_away == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot fetch the keys of the issuer {{ $labels.issuer }}"
          description: >-
            The server goes on with the keys that it has, so it refuses only tokens with a new key. After a restart it would have none. `/healthz` and
            `fulmarctl cluster access` give the error. See docs/tokens.md#keys.
      - alert: FulmarZoneHasMajority
        expr: |
          2 * count by (namespace, job, zone) (fulmar_zone_info and on (namespace, job, instance) fulmar_replication_connected)
          > on (namespace, job) group_left ()
          (max by (namespace, job) (count by (namespace, job, instance) (fulmar_replication_connected)) + 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} stops if the zone {{ $labels.zone }} fails"
          description: >-
            Most of its replicas are in that zone. Spread them over three zones (docs/zones.md#move-a-replica). If you have only one zone and accept
            that, silence this alert.
      - alert: FulmarCertificateExpires
        expr: fulmar_security_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            After that, clients can open no new TLS connections. Replace the file, or the secret that the chart mounts. Servers use the new one within
            seconds of seeing it. If your certificates never last longer than seven days, lower the limit in this rule.
      - alert: FulmarSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, log, le) (rate(fulmar_log_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} for one in a hundred writes to its disk ({{ $labels.log }})"
          description: >-
            Sends wait for these writes. Check whether other programs use the same disk. Many network volumes are faster when they are larger.
      - alert: FulmarReplicaSlowDisk
        expr: max by (namespace, job, peer) (fulmar_replication_slow_disk) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of replica {{ $labels.peer }} of {{ $labels.job }} is much slower than those of the others"
          description: >-
            The replica gives way to a faster leader by itself, but sends would wait for its disk if another replica failed. `fulmarctl shard list`
            shows its address and how long a write takes. See docs/repair.md#a-slow-disk.
          impact: "One more failure would affect clients"
      - alert: FulmarReplicaBadNetwork
        expr: max by (namespace, job, peer) (fulmar_replication_bad_network) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Large messages get lost between replica {{ $labels.peer }} of {{ $labels.job }} and most other servers"
          description: >-
            The replica gives way to another leader by itself. `fulmarctl cluster status` shows its address. Check that machine's MTU, firewall and load
            (docs/repair.md#a-bad-network).
          impact: "One more failure would affect clients"
      - alert: FulmarStalled
        expr: max_over_time(fulmar_loop_longest_step_seconds[10m]) > 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stood still for {{ $value | humanizeDuration }}, while it worked on {{ $labels.work }}"
          description: >-
            One step of an event loop (docs/architecture.md#threads) held up the calls of all topics and the heartbeats of a leader, which can lose
            its lead that way. The log event `loop_stalled` gives the time (`for`) and the CPU time (`cpu`) of each step from a quarter of a second
            on. If `cpu` is far lower, the server waited: check whether its machine or container lacks CPU time or memory, or whether the index's disk
            is slow. If the two are close, the label `work` says what was too large (docs/alerts.md#fulmarstalled).
          details: |
            | `work` | The step |
            |---|---|
            | `connections` | read, parsed or answered calls |
            | `calls` | did anything else on a shard: calls of clients and operators, and the log |
            | `apply` | applied entries of the log to the index |
            | `retention` | removed or carried old messages |
            | `compaction` | removed messages that a newer one with the same key replaces |
            | `timers` | released delayed messages, or checked open transactions |
            | `dedup` | removed keys whose dedup window is over |
            | `groups` | went through many consumer groups: for a new leader, a reset, or clients that are gone |
            | `reports` | collected lag for the metrics, or figures for the console |
            | `offsets`, `console` | belonged to the offset service, or to the web console |
            | `backlog` | was no single step, but many in a row, while timers and connections waited |

            A backlog is logged and counted again each time that it has doubled, and its `cpu` is not known.
            The log level `debug` shows those of 2 ms and more.
      - alert: FulmarDataLost
        expr: fulmar_offset_logs_with_lost_data > 0
        labels: {severity: critical}
        annotations:
          summary: "A shard or the offset service has gone on without data that it had acknowledged"
          description: >-
            It was started with an empty folder, or with an older copy of its own. `fulmarctl cluster status` names it. Start it with the right folder,
            restore its backup, or run `fulmarctl shard accept-loss`. See docs/restore.md#a-log-that-has-lost-data-says-so.
      - alert: FulmarOffsetServiceRecovering
        expr: fulmar_offset_awaited_shards > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Topics and groups cannot be made or changed, because the offset service waits for a shard"
          description: >-
            The service has lost data, and changes nothing until every shard has reported what it knows. `fulmarctl cluster status` names the shard.
            Start it, or stop waiting for it with `fulmarctl shard accept-loss`. See docs/restore.md#stop-waiting-for-a-shard.
      - alert: FulmarSetAside
        expr: fulmar_offset_set_aside > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A topic or group was set aside, with data that nobody has asked to delete"
          description: >-
            Another one has taken its name, or a shard has accepted messages for it after its deletion. No consumer gets these.
            `fulmarctl cluster status` names it, with the commands that bring it back or purge it. See docs/topics.md#what-is-set-aside.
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
          description: >-
            No replica of this log has had a whole backup for 26 hours. Run `fulmar backup` by hand: it says why it fails
            (docs/backup.md#when-a-backup-fails). `fulmar backup list` shows what can be restored. If
            the replica that was backed up starts with an empty folder, the alert remembers its last backup for 14 days.
      - alert: FulmarBackupMissing
        expr: >-
          max by (namespace, job, log) (max_over_time(fulmar_backup_last_success_timestamp_seconds[14d])) == 0
          and on (namespace, job, log) fulmar_backup_last_success_timestamp_seconds
          and on (namespace) fulmar_backup_last_success_timestamp_seconds > 0
        for: 26h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} ({{ $labels.log }}) has no backup, although other logs have one"
          description: >-
            This log has run for 26 hours, and none of its replicas knows of a backup. It is probably a new shard that your schedule lacks. Run
            `fulmar backup` on one of its replicas, and add that to the schedule (docs/backup.md#make-a-backup).
      - alert: FulmarRetentionWaits
        expr: max by (namespace, job) (fulmar_broker_retention_waits) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} was restored, and its retention still removes nothing"
          description: >-
            After a restore, a shard keeps all messages until an operator agrees, so its disk fills up. Let the consumers catch up or raise the
            limits, and then run `fulmarctl cluster resume-retention` (docs/restore.md#after-a-restore).
      - alert: FulmarClockDiffers
        expr: abs(fulmar_clock_ahead_seconds) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from those of the other replicas"
          description: >-
            This replica uses the time of the others, and does not lead while one of them can. A second wrong clock could not be outvoted. Set that
            machine's clock, and keep it synchronised (docs/repair.md#a-wrong-clock).
      - alert: FulmarSendsRefused
        expr: sum by (instance) (rate(fulmar_broker_sends_refused_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses sends because too many are waiting"
          description: >-
            Producers send more than the disk can take, and the broker refuses what exceeds `broker.log.max_pending_bytes`. Clients try again, so
            users first notice a delay. Look at the time of a write on the dashboard "Fulmar / Node".
      - alert: FulmarClientsRefused
        expr: time() - fulmar_refused_lasting_timestamp_seconds < 120 and on (instance, call, topic, group, reason) (fulmar_refused_lasting_timestamp_seconds offset 5m > time() - 420)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.client }} keeps being refused with {{ $labels.reason }}: {{ $labels.call }} {{ $labels.topic }} {{ $labels.group }}"
          description: >-
            Their messages do not get through. `fulmarctl cluster health` shows the error that they get. See docs/on-call.md#clients-are-refused.
      - alert: FulmarGroupFallsBehind
        expr: fulmar_broker_group_lag_messages > 10000 and deriv(fulmar_broker_group_lag_messages[15m]) > 0 unless fulmar_broker_group_lag_is_guess
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value }} messages behind in {{ $labels.topic }}, and falling further behind"
          description: >-
            Its consumers are not running, or are slower than the producers. `fulmarctl group why GROUP` names the cause and its remedy.
            A suspended group looks the same: `fulmarctl group resume` lets it continue.
      - alert: FulmarGroupLosesMessages
        expr: |
          increase(fulmar_broker_dropped_unconsumed_total[15m]) > 0 or (fulmar_broker_dropped_unconsumed_total > 0 unless fulmar_broker_dropped_unconsumed_total offset 15m)
          or increase(fulmar_broker_given_up_total[15m]) > 0 or (fulmar_broker_given_up_total > 0 unless fulmar_broker_given_up_total offset 15m)
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} will never get some messages of {{ $labels.topic }}"
          description: >-
            A full topic has dropped messages that this group had not consumed, or a client of a broadcast group has failed in all its attempts. See
            docs/on-call.md#a-group-loses-messages.
      - alert: FulmarBalanceIsOff
        expr: increase(fulmar_broker_unexplained_messages_total[1h]) > 0 or (fulmar_broker_unexplained_messages_total > 0 unless fulmar_broker_unexplained_messages_total offset 1h)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot account for some messages"
          description: >-
            Messages of a group have ended without being counted, which is a fault of Fulmar. The log event `balance_does_not_add_up` names the group,
            the topic and the queue. Please report it with `fulmarctl support-bundle`. A reset of the group delivers these messages again.
      - alert: FulmarDeadLetters
        expr: |
          sum by (namespace, group) (
            max by (namespace, job, group) (fulmar_broker_group_waiting_dead_letters)
            or max by (namespace, job, group) (last_over_time(fulmar_broker_group_waiting_dead_letters[5m]))
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} could not process some messages: {{ $value }} dead letters wait"
          description: >-
            `fulmarctl dlq list GROUP` shows them. Once the cause is fixed, `fulmarctl dlq retry GROUP` gives them back to the group.
            `fulmarctl dlq dismiss GROUP` gives them up.
      - alert: FulmarTransactionsParked
        expr: fulmar_broker_parked_transactions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} transactions on {{ $labels.instance }} wait for your decision"
          description: >-
            Their producers could not say whether to commit them. `fulmarctl transaction list --parked` shows them. See docs/transactions.md#parked.
      - alert: FulmarTransactionsStayOpen
        expr: fulmar_broker_overdue_transaction_age_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction of {{ $labels.client }} in {{ $labels.topic }} has been open for {{ $value | humanizeDuration }}"
          description: >-
            No producer is there that could be asked about it. Start that producer again, or decide yourself: `fulmarctl transaction list` shows all
            open transactions. See docs/on-call.md#transactions-stay-open.
      - alert: FulmarDelayLevelsDiffer
        expr: count by (namespace) (count by (namespace, levels) (fulmar_broker_delay_levels)) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The brokers have {{ $value }} different tables of delay levels"
          description: >-
            A message waits as long as the broker that takes it says, so some come too early. Give all brokers the same `broker.delay.levels`.
            See docs/from-rocketmq.md#delays.
      - alert: FulmarFewDescriptors
        expr: fulmar_grpc_connections / fulmar_grpc_max_connections > 0.8 or (process_open_fds / process_max_fds > 0.8 and on (instance) fulmar_grpc_connections)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its connections or file descriptors"
          description: >-
            At the limit, the server refuses new clients, and goes on serving the others. Look for clients that open connections and never close them.
            Or raise `server.max_connections` and the hard limit of descriptors. See docs/deploy.md#limits-of-the-process.
