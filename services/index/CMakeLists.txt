fulmar_library(fulmar_index HOT
  SRCS clear_store.cc codec.cc definitions.cc group_index.cc key_index.cc keys.cc mem_kv.cc older_formats.cc overlay.cc progress.cc queue_index.cc queue_rows.cc queue_writer.cc rocks_files.cc rocks_import.cc rocks_kv.cc rocks_look_ups.cc rocks_options.cc rocks_reserve.cc store_copy.cc
    format_record.cc subscription.cc subscription_table.cc notes/lineage.cc notes/log_notes.cc notes/member_notes.cc
  DEPS fulmar_common fulmar::rocksdb)

fulmar_test(index_test
  SRCS definitions_test.cc group_index_test.cc key_index_test.cc keys_test.cc kv_store_test.cc progress_test.cc queue_index_test.cc queue_writer_test.cc store_copy_test.cc subscription_test.cc
  DEPS fulmar_index fulmar_sim
  LABELS unit core)

fulmar_bench(rocks_kv_bench SRCS rocks_kv_bench.cc DEPS fulmar_index)

fulmar_fuzzer(index_fuzzer SRCS index_fuzzer.cc DEPS fulmar_index CORPUS corpus)
fulmar_seed_test(index_test RocksKvTest.*FullDisks 6)
