# Calls in the classic protocol; `fulmarctl doctor` makes some, too.
fulmar_library(fulmar_classic_caller COLD SRCS caller.cc loose_json.cc DEPS fulmar_classic_protocol fulmar::curl)

# Copies a RocketMQ cluster: a client of both sides, which knows nothing of the broker.
fulmar_library(fulmar_mirror COLD
  SRCS broker_settings.cc checkpoint.cc commands.cc definitions.cc differences.cc fulmar_target.cc leftovers.cc mirror.cc origin.cc plan.cc positions.cc queue_reader.cc
       queue_scan.cc report.cc rocketmq_source.cc topic_copy.cc verdict.cc
  DEPS fulmar_classic_caller fulmar_http1)

# Says whether a cluster can move, and converts its files. yaml-cpp throws.
fulmar_library(fulmar_mirror_check COLD EXCEPTIONS
  SRCS check/broker_conf.cc check/check.cc check/check_command.cc check/plain_acl.cc check/stored_users.cc check/users_file.cc check/written_files.cc
  DEPS fulmar_mirror fulmar_security fulmar::yaml)

fulmar_test(mirror_test SRCS plan_test.cc topic_copy_test.cc DEPS fulmar_mirror fulmar_sim)
fulmar_test(mirror_check_test SRCS check/broker_conf_test.cc check/users_test.cc DEPS fulmar_mirror_check)

fulmar_fuzzer(mirror_text_fuzzer SRCS text_fuzzer.cc DEPS fulmar_mirror fulmar_classic_caller CORPUS corpus)
fulmar_fuzzer(mirror_check_fuzzer SRCS check/files_fuzzer.cc DEPS fulmar_mirror_check fulmar_mirror CORPUS check/corpus)
