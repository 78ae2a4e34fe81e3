fulmar_library(fulmar_secure COLD EXCEPTIONS
  SRCS authority_change.cc certificates.cc folder.cc folder_files.cc kubernetes.cc next_steps.cc plan.cc secrets.cc secure_command.cc settings.cc users.cc
  DEPS fulmar_config fulmar_https_get fulmar_security fulmar_x509 fulmar::json fulmar::yaml CLI11::CLI11)

fulmar_test(fulmar_secure_test SRCS certificates_test.cc plan_test.cc users_test.cc DEPS fulmar_secure)
