# What follows from the log, and the bytes of its records.
fulmar_library(fulmar_broker_state HOT
  SRCS
    batch_handle.cc
    channels/channel_records.cc
    channels/channel_rows.cc
    channels/channel_runs.cc
    cleaning_records.cc
    dedup/dedup_index.cc
    dedup/dedup_runs.cc
    deleted_topic_rows.cc
    fair_key.cc
    held_messages.cc
    held_records.cc
    lookup_keys.cc
    message_record.cc
    message_retries.cc
    message_ttl.cc
    new_record.cc
    channels/pending_channels.cc
    queue_bytes.cc
    queue_entries.cc
    recall_handle.cc
    receipt_handle.cc
    records.cc
    shard_state.cc
    shard_state_cleaning.cc
    shard_state_groups.cc shard_state_names.cc
    timer_buckets.cc
  DEPS fulmar_common fulmar_log fulmar_index fulmar::sodium)

fulmar_test(index_rows_test SRCS channels/channel_rows_model_test.cc dedup/dedup_runs_test.cc group_rows_model_test.cc index_rows_test.cc DEPS fulmar_broker_state fulmar_sim)

fulmar_fuzzer(handles_fuzzer SRCS handles_fuzzer.cc DEPS fulmar_broker_state CORPUS corpus/handles)
fulmar_fuzzer(broker_records_fuzzer SRCS records_fuzzer.cc DEPS fulmar_broker_state)
