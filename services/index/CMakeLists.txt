fulmar_library(fulmar_index HOT EXCEPTIONS
  SRCS rows/clear_store.cc store/codec.cc definitions.cc rows/group_index.cc rows/key_index.cc rows/keys.cc store/mem_kv.cc store/overlay.cc progress.cc progress_merge.cc rows/queue_index.cc rows/queue_rows.cc rows/queue_writer.cc rocks/rocks_files.cc rocks/rocks_import.cc rocks/rocks_kv.cc rocks/rocks_look_ups.cc rocks/rocks_lost_reads.cc rocks/rocks_manifest.cc rocks/rocks_options.cc rocks/rocks_peek.cc rocks/rocks_reserve.cc rocks/rocks_scrub.cc rows/store_copy.cc
    deleted.cc drains.cc format_record.cc sighting.cc subscription.cc subscription_table.cc notes/lineage.cc notes/log_notes.cc notes/member_notes.cc
  DEPS fulmar_common fulmar::rocksdb)

fulmar_test(index_test
  SRCS definitions_test.cc rows/group_index_test.cc rows/key_index_test.cc rows/keys_test.cc rocks/kv_store_test.cc progress_test.cc rows/queue_index_test.cc rows/queue_writer_test.cc rocks/store_copy_test.cc subscription_test.cc
  DEPS fulmar_index fulmar_sim
  LABELS unit core)

# A program of its own, because it changes the limits of its process.
fulmar_test(index_damage_test SRCS rocks/rocks_damage_test.cc DEPS fulmar_index)

fulmar_test(index_shortage_test SRCS rocks/shortage_test.cc DEPS fulmar_index)

fulmar_bench(rocks_kv_bench SRCS rocks/rocks_kv_bench.cc DEPS fulmar_index)

fulmar_fuzzer(index_fuzzer SRCS index_fuzzer.cc DEPS fulmar_index CORPUS corpus)
fulmar_seed_test(index_test RocksKvTest.*FullDisks 6)
