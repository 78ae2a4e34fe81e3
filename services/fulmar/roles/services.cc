#include "services/fulmar/roles/services.h"

#include <initializer_list>

#include "services/common/base/status.h"
#include "services/fulmar/roles/fence.h"

namespace fulmar {
namespace {

// They stop in the given order.
absl::Status ServeUntilEnd(Process& process, SymptomWatch& symptoms, std::initializer_list<const Service*> services) {
  Fence fence(process);
  FULMAR_RETURN_IF_ERROR(process.Serve());
  fence.Start();
  for (const Service* const service : services) service->start();
  symptoms.Start();
  process.WaitForEnd();
  symptoms.Stop();
  // A registry sends the clients away itself.
  if (process.role() == Role::kBroker || process.role() == Role::kOffset) process.StopServing();
  for (const Service* const service : services) service->stop();
  process.Shutdown();
  return process.end();
}

// The registry is built last, so that it gets the calls of clients. It also stops last, so that it brings them to the
// new leaders. The shard needs the offset service until it has written its progress.
absl::Status RunAllThree(Process& process, SharedParts& shared) {
  process.server().AddServicesFor(AddresseeOf(Role::kOffset));
  return WithOffsetService(process, shared, [&](const Service& offset) {
    process.server().AddServicesFor(AddresseeOf(Role::kBroker));
    return WithBroker(process, shared, [&](const Service& broker) {
      process.server().AddServicesFor(AddresseeOf(Role::kRegistry));
      return WithRegistry(process, shared, [&](const Service& registry) {
        return ServeUntilEnd(process, *shared.symptoms, {&broker, &offset, &registry});
      });
    });
  });
}

}  // namespace

absl::Status RunServices(Process& process) {
  const Role role = process.role();
  if (role != Role::kRegistry) FULMAR_RETURN_IF_ERROR(process.machine().files.MakeDirs(process.options().server.data));
  FULMAR_RETURN_IF_ERROR(process.Bind());
  SharedParts shared(process);
  if (role == Role::kStandalone) return RunAllThree(process, shared);
  const auto with = role == Role::kRegistry ? WithRegistry : role == Role::kBroker ? WithBroker : WithOffsetService;
  return with(process, shared, [&](const Service& only) { return ServeUntilEnd(process, *shared.symptoms, {&only}); });
}

}  // namespace fulmar
