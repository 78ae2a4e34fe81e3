#include "services/fulmar/roles/admin_services.h"

#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "fulmar/version.h"
#include "services/admin/problem_causes.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/common/monitoring/log.h"
#include "services/v2/status_convert.h"

namespace fulmar {
namespace {

absl::StatusOr<std::string> SetLevelByName(std::string_view name) {
  FULMAR_ASSIGN_OR_RETURN(const common::LogLevel level, common::ParseLogLevel(name));
  const std::string previous(common::LogLevelName(common::GetLogLevel()));
  common::SetLogLevel(level);
  FULMAR_LOG(kInfo, "log_level_changed", {{"from", previous}, {"to", name}});
  return previous;
}

admin::v1::Refusal RefusalProto(const v2edge::Refusals::Run& run) {
  admin::v1::Refusal out;
  out.set_call(static_cast<admin::v1::Refusal::Call>(run.call));  // same numbers
  out.set_topic(run.topic);
  out.set_group(run.group);
  out.set_reason(run.reason);
  out.set_calls(run.calls);
  *out.mutable_first() = v2edge::ToProto(run.first);
  *out.mutable_last() = v2edge::ToProto(run.last);
  out.set_client(run.client);
  out.set_error(run.error);
  return out;
}

Role ServiceOfRow(const admin::v1::ServiceStatus& row) {
  if (row.role() == NameOf(Role::kBroker)) return Role::kBroker;
  return row.role() == NameOf(Role::kOffset) ? Role::kOffset : Role::kRegistry;
}

admin::v1::ServiceStatus OwnRow(Role service, const Process& process) {
  const absl::Status health = process.health_of(service);
  admin::v1::ServiceStatus row = ServiceRow(NameOf(service), process, health);
  if (process.has_peers() && service != Role::kRegistry) return row;  // One row tells what concerns the whole process.
  for (const v2edge::Refusals::Run& run : process.refusals().Lasting()) *row.add_refusals() = RefusalProto(run);
  const std::vector<Process::Warning> warnings = process.Warnings();
  if (health.ok()) row.set_problem(Process::TextOf(warnings));
  for (const Process::Warning& one : warnings) *row.add_causes() = admin::MakeCause(one.reason, one.detail, one.issuer);
  return row;
}

}  // namespace

admin::v1::ServiceStatus ServiceRow(const char* role, const Process& process, const absl::Status& health) {
  admin::v1::ServiceStatus row;
  row.set_role(role);
  row.set_endpoint(process.advertised());
  row.set_zone(process.zone());
  row.set_open(process.access().is_open());
  row.set_serving(health.ok());
  if (!health.ok()) {
    row.set_problem(std::string(health.message()));
    *row.add_causes() = admin::MakeCause(ReasonOf(health), health.message());
  }
  if (const absl::Time expiry = process.certificate_expiry(); expiry != absl::InfiniteFuture())
    *row.mutable_certificate_expiry() = v2edge::ToProto(expiry);
  row.set_version(Version());
  row.set_newest_format_version(kNewestFormatVersion);
  return row;
}

admin::v1::ServiceStatus RegistryRow(const Process& process) {
  admin::v1::ServiceStatus row = OwnRow(Role::kRegistry, process);
  row.set_classic_address(process.options().registry.classic_address);
  return row;
}

admin::v1::ServiceStatus ReplicaRow(const Process& process, const ReplicaLink& link) {
  admin::v1::ServiceStatus row = OwnRow(link.service(), process);
  row.set_log(link.log_name());
  row.set_replica(link.replicas().own_id);
  row.set_backed_up(link.is_backed_up());
  row.set_clock_ahead_seconds(absl::ToInt64Seconds(process.clock_error()));
  return row;
}

AdminServices::AdminServices(Process& process, Role service, index::DefinitionStore& definitions,
                             admin::AdminView& view, Known known)
    : certificates_(process.server().clients(), process.control()),
      survey_(process.server().clients(),
              [&process](const admin::v1::ServiceStatus& row) {
                return process.ChannelTo(ServiceOfRow(row), row.endpoint());
              },
              view,
              {.process = process.machine().random.Next() | 1,
               .keeps_log = service == Role::kBroker || service == Role::kOffset,
               .known = known ? std::move(known) : [] { return std::vector<admin::v1::ServiceStatus>(); },
               .clock = process.machine().clock,
               .executor = process.control(),
               .is_registry = service == Role::kRegistry,
               .read_expiry = std::bind_front(&CertificateReader::ReadExpiry, &certificates_)}),
      own_(
          definitions, view, process.machine().clock, process.server().data_plane(), SetLevelByName,
          [&process](const std::string& node, index::DoneStatus drained) { process.Drain(node, std::move(drained)); },
          [this](bool only_itself, index::Done<admin::v1::GetClusterStatusResponse> done) {
            if (only_itself)
              survey_.AskSelf(std::move(done));
            else
              survey_.AskAll(std::move(done));
          }),
      protocol_(definitions, view, process.machine().clock, SetLevelByName) {
  process.server().AddService(own_);
  process.server().AddService(protocol_);
}

}  // namespace fulmar
