#ifndef FULMAR_FULMAR_SERVICES_H_
#define FULMAR_FULMAR_SERVICES_H_

#include <functional>
#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/fulmar/roles/symptom_watch.h"

namespace fulmar {

// One of the three services of a cluster, in a process that has one or all of them.
struct Service {
  std::function<void()> start;  // after process.Serve()
  std::function<void()> stop;   // before process.Shutdown()
};

// What the services of one process share.
struct SharedParts {
  explicit SharedParts(Process& process) : cards(process.server()), symptoms(std::make_shared<SymptomWatch>(process)) {}
  MemberServices cards;
  const std::shared_ptr<SymptomWatch> symptoms;
};

// Each of these builds its service and calls `run`, which returns when the process has shut down.
using RunService = absl::FunctionRef<absl::Status(const Service&)>;
absl::Status WithOffsetService(Process& process, SharedParts& shared, RunService run);
absl::Status WithBroker(Process& process, SharedParts& shared, RunService run);
absl::Status WithRegistry(Process& process, SharedParts& shared, RunService run);

// Runs a registry, a broker, an offset service, or a standalone server with peers, which is all three.
absl::Status RunServices(Process& process);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_SERVICES_H_
