#ifndef FULMAR_FULMAR_EXEC_BESIDE_H_
#define FULMAR_FULMAR_EXEC_BESIDE_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace fulmar {

// The path of another program of Fulmar, which lies beside this one. Errors: NotFound, with the remedy.
absl::StatusOr<std::string> FindBeside(const std::string& program);

// Goes on as such a program. Returns only if that fails.
absl::Status ExecBeside(const std::string& program, std::vector<std::string> arguments);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_EXEC_BESIDE_H_
