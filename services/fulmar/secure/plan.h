#ifndef FULMAR_FULMAR_SECURE_PLAN_H_
#define FULMAR_FULMAR_SECURE_PLAN_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/common/net/host_port.h"
#include "services/fulmar/secure/certificates.h"

namespace fulmar::secure {

struct Machine {
  uint64_t id = 0;
  common::HostPort address;
  friend bool operator==(const Machine&, const Machine&) = default;
};

// What the operator asks for. A machine is HOST or HOST:PORT.
struct PlanChange {
  std::vector<std::string> machines = {};  // Those that the plan has already change nothing.
  std::vector<std::string> names = {};
  std::string replaced = {};  // the machine whose place the one new machine takes
  std::optional<int> days = std::nullopt;
};

// What `fulmar secure` remembers between its runs.
struct Plan {
  // Their ids rise. A machine leaves only for a new one, so the last id is the highest that was ever used.
  std::vector<Machine> machines = {};
  std::vector<std::string> names = {};  // that every certificate has, beside that of its machine
  int days = kDefaultDays;              // for which new certificates are valid

  // Errors of both: InvalidArgument.
  static absl::StatusOr<Plan> Parse(const std::string& text, std::string_view place);
  // If there is no machine at all, the result has the one on which this runs.
  absl::StatusOr<Plan> With(const PlanChange& change) const;

  std::string Text() const;
  // The value of `server.peers`.
  std::string Peers() const;
  // The machines that `other` lacks.
  std::vector<Machine> Without(const Plan& other) const;
};

// The name of the machine on which this runs.
std::string OwnHost();

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_PLAN_H_
