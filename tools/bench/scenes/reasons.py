"""Why features of the manual have no row. tests/checks/benchmark_rows.py holds this list and the rows to the manual.

A feature is a section, as PAGE#ANCHOR, or a command of fulmarctl. A star stands for any text.
"""

REASONS = {
    "It shows or configures programs that use features with rows of their own.": """
        programs#*, clients#*, testing#*, deploy#*, production#*, operations#*,
        jobs#autoscaling, jobs#a-canary-consumer,
        cpp-client#installing, cpp-client#errors-threads-and-closing, cpp-client#connections, cpp-client#limits,
        http-messages#how-json-is-read, http-messages#types-of-messages, http-messages#php, http-messages#ruby,
        http-messages#the-same-calls-over-grpc, shell#channels, stream#try-it-with-grpcurl, stream#channels,
        channels#an-answer-that-follows-its-reader, channels#the-clients, from-rocketmq#point-a-program-to-fulmar,
        from-rocketmq#rocketmq-streams, from-rocketmq#the-dashboard-and-the-exporter, from-rocketmq#mqadmin,
        topics#settings, subscriptions#settings-of-a-group, console#switching-it-on, console#exporting-messages
    """,
    "It states rules or limits of work that another row times.": """
        sql-filters#syntax, sql-filters#comparisons, sql-filters#differences-from-rocketmq, stream#errors,
        stream#limits, http-messages#errors, channels#limits, console#limits, transactions#parked,
        subscriptions#where-a-group-starts, subscriptions#subscriptions, retries#retries-belong-to-their-subscription,
        lookups#how-long-messages-and-traces-are-kept, from-rocketmq#what-works, from-rocketmq#what-differs,
        from-rocketmq#reserved-properties, from-rocketmq#properties-and-fields, classic-groups#where-a-group-starts,
        classic-groups#resets, classic-groups#changing-a-filter, classic-groups#members-with-different-filters,
        classic-groups#both-kinds-in-one-group, classic-groups#broadcast, classic-groups#warnings-in-the-log,
        classic-groups#when-a-request-is-refused, on-call#a-group-loses-messages, on-call#clients-are-refused,
        on-call#transactions-stay-open, topics#topics-that-clients-create, console#actions-do-what-their-preview-says
    """,
    "It concerns one message, client, definition or process.": """
        fulmarctl topic purge, fulmarctl group purge, fulmarctl group skip, fulmarctl transaction resume,
        fulmarctl subscription update, fulmarctl client disconnect, fulmarctl ledger get, fulmarctl log-level,
        fulmarctl cluster check, fulmarctl cluster access, fulmarctl completion, fulmarctl acl *
    """,
    "Starting the user's program costs a thousand times as much as the message.": "shell#a-program-for-each-message",
    "It waits for 10 s and more before it does what the rows of waiting retries do.": """
        subscriptions#when-a-client-falls-silent
    """,
    "It adds a cost to each call or byte, which tools/bench/tokens and the row tls of tools/bench/versus measure.": """
        signing-in#*, security#*, tokens#*, http-messages#users-tls-and-proxies, transactions#with-users,
        console#security
    """,
    "It needs PostgreSQL or object storage, with which tools/bench/storage measures it.": """
        archive#*, storage#object-storage, restore#restore-a-shard-from-the-bucket, fulmarctl archive
    """,
    "It needs RocketMQ.": "mirror#*, cpp-client#with-rocketmq-5",
    "It needs more cores or machines to mean anything. tools/bench/replicas and threads measure what one can show.": """
        zones#*, scaling#more-cores, scaling#more-shards, scaling#fewer-shards, scaling#a-shard-that-is-gone-for-good,
        scaling#more-replicas, stream#in-a-cluster, from-rocketmq#in-a-cluster, cpp-client#balancing-and-retries,
        fulmarctl node *, fulmarctl shard *
    """,
    "It is a rare procedure for damaged or older servers, whose bulk work is a restart or a restore.": """
        upgrading#*, repair#*, lost-majority#*, storage#watermarks, restore#a-lost-region, restore#after-a-restore,
        restore#volume-snapshots, restore#a-log-that-has-lost-data-says-so,
        restore#the-offset-service-waits-for-all-shards, fulmarctl cluster finalize, fulmarctl cluster resume-retention
    """,
}
