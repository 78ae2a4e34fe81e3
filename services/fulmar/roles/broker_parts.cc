#include "services/fulmar/roles/broker_parts.h"

#include <utility>

#include "absl/synchronization/notification.h"
#include "fulmar/version.h"
#include "services/broker/stream/stream_edge.h"
#include "services/common/base/status.h"

namespace fulmar {

broker::MessagingOptions MessagingOptionsOf(const ProcessOptions& options, const std::string& advertised,
                                            bool repeat_requested) {
  broker::MessagingOptions out;
  out.data_plane.store_host = advertised;
  out.data_plane.max_open_receives = static_cast<size_t>(options.broker.receive_max_parked);
  out.data_plane.limits.max_delay = options.broker.delay_horizon;
  out.settings.receive_batch_size = options.broker.receive_max_batch;
  out.routes.shard_name = options.broker.shard;
  if (absl::StatusOr<registry::Endpoint> endpoint = registry::ParseEndpoint(advertised); endpoint.ok())
    out.routes.advertised = *endpoint;
  out.routes.repeat_requested = repeat_requested;
  return out;
}

broker::StreamHandler ServeStreams(Process& process, broker::Shard& shard, broker::MessagingHandler& messaging) {
  const ProcessOptions& options = process.options();
  const auto counts = std::make_shared<broker::StreamCounts>();
  const auto edge_of = [&](common::EventLoop& loop) {
    return broker::StreamEdge{
        .shard = shard,
        .shard_name = options.broker.shard,
        .loop = loop,
        .clock = process.machine().clock,
        .metrics = process.rpc_metrics_of_shard(),
        .filters = messaging.filters(),
        .limits = MessagingOptionsOf(options, process.advertised(), /*repeat_requested=*/false).data_plane.limits,
        // Streams slow down before the log refuses anybody.
        .max_unanswered_bytes = static_cast<size_t>(options.broker.log_max_pending_bytes) / 2,
        .counts = counts};
  };
  const auto edges = std::make_shared<common::PerLoop<broker::StreamEdge>>(process.server().loops(), edge_of);
  return {broker::StreamHandler::SessionsOf(edges), process.server(), process.rpc_metrics_of_shard()};
}

registry::Announcer::AskState AskShard(broker::Shard& shard) {
  return [&shard](absl::AnyInvocable<void(registry::Announcer::State) &&> answer) {
    shard.Status([answer = std::move(answer)](absl::StatusOr<broker::ShardStatus> status) mutable {
      registry::Announcer::State state;
      if (status.ok()) {
        state.term = static_cast<uint64_t>(status->term.value);
        state.leader = status->log.leader;
        state.serving = status->serving;
        state.claiming = status->claiming;
        state.log = status->log_identity;
        state.format_version = status->format_version;
      }
      std::move(answer)(state);
    });
  };
}

absl::StatusOr<registry::Announcer::Options> AnnouncerOptionsOf(const ProcessOptions& options,
                                                                const std::string& advertised) {
  registry::Announcer::Options out;
  out.shard = options.broker.shard;
  FULMAR_ASSIGN_OR_RETURN(out.endpoint, registry::ParseEndpoint(advertised));
  out.version = Version();
  return out;
}

void StopAnnouncer(registry::Announcer& announcer) {
  absl::Notification left;
  announcer.Stop([&left] { left.Notify(); });
  left.WaitForNotificationWithTimeout(absl::Seconds(1));
}

}  // namespace fulmar
