# Apart from the rest, because the client library uses it too.
fulmar_library(fulmar_signing SRCS signing.cc DEPS fulmar::openssl)

# Who calls, and what he may do.
fulmar_library(fulmar_security EXCEPTIONS
  SRCS
    access_control.cc
    acl.cc
    acl_file.cc
    address.cc
    audit_trail.cc
    discovery.cc
    file_watch.cc
    guess_turns.cc
    issuer_keys.cc
    jwt.cc
    name_pattern.cc
    public_key.cc
    signature.cc
    tokens.cc
  DEPS fulmar_common fulmar_signing fulmar::json fulmar::openssl fulmar::yaml)

# Apart from the rest, because few programs call issuers.
fulmar_library(fulmar_https_get SRCS https_get.cc DEPS fulmar_common fulmar_version fulmar::curl)

fulmar_library(fulmar_x509 COLD SRCS x509.cc DEPS fulmar_common fulmar::openssl)

fulmar_test(security_test
  SRCS
    access_control_test.cc
    acl_denials_test.cc
    acl_test.cc
    address_test.cc
    file_watch_test.cc
    guess_turns_test.cc
    jwt_test.cc
    signature_test.cc
    tokens_test.cc
  DEPS fulmar_security fulmar_sim
  LABELS unit core)

fulmar_fuzzer(token_fuzzer SRCS token_fuzzer.cc DEPS fulmar_security CORPUS corpus)
