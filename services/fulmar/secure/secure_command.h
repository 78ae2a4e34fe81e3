#ifndef FULMAR_FULMAR_SECURE_SECURE_COMMAND_H_
#define FULMAR_FULMAR_SECURE_SECURE_COMMAND_H_

#include <CLI/CLI.hpp>
#include <functional>

#include "absl/status/status.h"

namespace fulmar::secure {

// Adds `secure` and `secure kubernetes`. While the command line is parsed, `failed` gets the error of either.
void AddSecureCommand(CLI::App& app, const std::function<void(const absl::Status&)>& failed);

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_SECURE_COMMAND_H_
