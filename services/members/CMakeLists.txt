fulmar_library(fulmar_members COLD SRCS agreed_clock.cc directory.cc log_addresses.cc DEPS fulmar_common fulmar_protos)

fulmar_test(members_test SRCS agreed_clock_test.cc directory_test.cc DEPS fulmar_members LABELS unit core)
