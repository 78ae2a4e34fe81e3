fulmar_library(fulmar_members COLD SRCS directory.cc log_addresses.cc DEPS fulmar_common fulmar_protos)

fulmar_test(members_test SRCS directory_test.cc DEPS fulmar_members LABELS unit core)
