#ifndef FULMAR_FULMAR_CONSOLE_PORT_H_
#define FULMAR_FULMAR_CONSOLE_PORT_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "services/console/console.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/process/roles.h"

namespace fulmar {

// The web console of a process, if console.listen asks for one. Outlives process.Shutdown().
class ConsolePort {
 public:
  // Binds the port. Before process.Serve().
  absl::Status Open(Process& process, Role role);
  // After process.Serve().
  void Start();
  // Before process.Shutdown(), which waits for the calls under way.
  void Stop();
  // HOST:PORT; empty if there is no console.
  const std::string& address() const { return address_; }

 private:
  std::string address_;
  std::unique_ptr<console::Console> console_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CONSOLE_PORT_H_
