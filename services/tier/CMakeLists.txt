fulmar_library(fulmar_tier
  SRCS block_cache.cc credential_services.cc credentials.cc log_folders.cc mover.cc object_files.cc pieces.cc restore.cc s3_client.cc s3_objects.cc s3_options.cc storage_check.cc stub.cc stub_copies.cc tiered_files.cc
  DEPS fulmar_common fulmar_log fulmar_version fulmar::curl fulmar::json fulmar::openssl fulmar::pugixml fulmar::zstd)

fulmar_test(tier_test SRCS mover_test.cc s3_options_test.cc DEPS fulmar_tier fulmar_log_test_node)

fulmar_fuzzer(tier_stub_fuzzer SRCS stub_fuzzer.cc DEPS fulmar_tier CORPUS corpus)
