# Apart from the rest, because the client library uses it too.
fulmar_library(fulmar_signing SRCS signing.cc DEPS fulmar::openssl)

# Who calls, and what he may do.
fulmar_library(fulmar_security
  SRCS
    access_control.cc
    acl.cc
    acl_file.cc
    address.cc
    audit_trail.cc
    file_watch.cc
    guess_turns.cc
    signature.cc
  DEPS fulmar_common fulmar_signing fulmar::openssl fulmar::yaml)

fulmar_test(security_test
  SRCS
    access_control_test.cc
    acl_test.cc
    address_test.cc
    file_watch_test.cc
    guess_turns_test.cc
    signature_test.cc
  DEPS fulmar_security fulmar_sim
  LABELS unit core)
