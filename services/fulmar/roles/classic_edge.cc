#include "services/fulmar/roles/classic_edge.h"

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/classic/admin/admin_broker_calls.h"
#include "services/classic/admin/admin_group_calls.h"
#include "services/classic/admin/admin_member_calls.h"
#include "services/classic/admin/admin_reset_calls.h"
#include "services/classic/admin/admin_topic_calls.h"
#include "services/classic/admin/copy_calls.h"
#include "services/classic/admin/lookup_calls.h"
#include "services/classic/admin/name_server_calls.h"
#include "services/classic/base/client_calls.h"
#include "services/classic/base/message_reads.h"
#include "services/classic/consume/assignment_calls.h"
#include "services/classic/routes/route_calls.h"
#include "services/classic/send/reply_calls.h"
#include "services/classic/send/send_calls.h"
#include "services/classic/wire/message_id.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"
#include "services/fulmar/roles/classic_facts.h"

namespace fulmar {
namespace {

constexpr char kUsualAddress[] = "127.0.0.1:9876";
// For clients to take their last answers.
constexpr absl::Duration kForLastAnswers = absl::Milliseconds(250);

classic::Core CoreOf(Process& process, common::Executor& loop, broker::Shard& shard, registry::RouteSource& routes,
                     uint64_t replica) {
  const ProcessOptions& options = process.options();
  return {.shard = shard,
          .routes = routes,
          .loop = loop,
          .clock = process.machine().clock,
          .random = process.machine().random,
          .access = &process.access(),
          .shard_name = options.broker.shard,
          .cluster = options.server.cluster_name,
          .advertised = options.server.advertise,
          .auto_create_topics = options.definitions.auto_create_topics,
          .auto_create_queues = options.definitions.auto_create_queues,
          .replica = replica};
}

void FindIdAt(const classic::Core& core, std::vector<std::string> topics, LogPosition position,
              index::Done<std::string> done) {
  auto take = [done = std::move(done)](const absl::StatusOr<classic::PositionedMessage>& found) mutable {
    if (!found.ok()) return std::move(done)(absl::NotFoundError(found.status().message()));
    const absl::StatusOr<broker::MessageView> message = broker::ParseMessageRecord(found->message.record.view());
    if (!message.ok()) return std::move(done)(message.status());
    std::move(done)(std::string(message->message_id));
  };
  core.loop.Post([&core, topics = std::move(topics), position, take = std::move(take)]() mutable {
    classic::FindByPosition(core, std::move(topics), position, std::move(take));
  });
}

}  // namespace

ClassicEdge::Part::Part(ClassicEdge& edge, common::EventLoop& loop, classic::Core core,
                        const classic::PassToReplica& pass)
    : calls(std::move(core), edge.bounds_),
      consume(calls, edge.members_),
      pops(calls, edge.process_.options().broker.receive_min_invisible_duration) {
  const ProcessOptions& options = edge.process_.options();
  calls.CountRefusalsIn(edge.process_.refusals());
  classic::AddClientCalls(calls);
  classic::AddSendCalls(calls, edge.clients_,
                        {.max_delay = options.broker.delay_horizon, .levels = options.broker.delay_levels});
  classic::AddCopyCalls(calls, {});
  classic::AddHeldCalls(calls, pass);
  classic::AddReplyCalls(calls, edge.clients_);
  edge.server_.ServeOn(loop, calls, edge.process_.server().connections_of(loop));
}

ClassicEdge::ClassicEdge(Process& process, broker::Shard& shard, registry::RouteSource& routes,
                         broker::AskProducer ask_others, uint64_t replica, const classic::PassToReplica& pass)
    : process_(process),
      bounds_(std::make_shared<classic::SharedBounds>(process.server().data_plane(), process.machine().clock,
                                                      &process.access())),
      members_(shard, process.options().broker.shard, clients_),
      server_(process.machine().metrics),
      parts_(process.server().loops(), [&](common::EventLoop& loop) {
        return Part(*this, loop, CoreOf(process, loop, shard, routes, replica), pass);
      }) {
  process.machine()
      .metrics
      .AddGauge("fulmar_broker_delay_levels",
                "1; the label has broker.delay.levels, which must be the same on all brokers",
                {{"levels", process.options().broker.delay_levels.text()}})
      .Set(1);
  AskProducersOfBothKinds(shard, std::move(ask_others));
  if (process.has_peers()) return;  // The registry of this process takes the connections.
  TakeClassicConnections(process, server_);
}

void ClassicEdge::AnswerRoutes(registry::ShardDirectory& directory) {
  const classic::Core& core = parts_.first().calls.core();
  const classic::RouteOptions options{.cluster = core.cluster,
                                      .auto_create_topics = core.auto_create_topics,
                                      .auto_create_queues = core.auto_create_queues,
                                      .takes_everything = true,
                                      .own_shard = core.shard_name,
                                      .advertised = core.advertised};
  parts_.ForEach([&](Part& part) { classic::AddRouteCalls(part.calls, part.calls.loop(), directory, options); });
  FULMAR_LOG(kInfo, "classic_clients",
             {{"name_server", process_.advertised()}, {"told_address", DescribeToldAddress(core.advertised)}});
}

void ClassicEdge::SendToRegistries(const std::vector<std::string>& registries) {
  const std::string remark =
      absl::StrCat("this is a broker: the name servers of classic clients are the registries, here ",
                   absl::StrJoin(registries, ";"));
  const auto refuse = [remark](const classic::Call&, classic::Reply reply) {
    std::move(reply)({.code = classic::kRequestCodeNotSupported, .remark = remark, .fields = {}, .body = {}});
  };
  parts_.ForEach([&](Part& part) { part.calls.Add(classic::kGetRouteInfoByTopic, refuse); });
}

void ClassicEdge::Administer(index::DefinitionStore& definitions, const ShardMetrics& metrics) {
  const classic::Core& core = parts_.first().calls.core();
  const auto brokers = [&core](const classic::Session& session) {
    return std::map<std::string, std::string>{{core.shard_name, classic::AddressFor(session, core.advertised)}};
  };
  const classic::BrokerFacts facts = WatchBrokerFacts(process_, core, metrics.traffic());
  const classic::LastTopics last_topics(core.loop);
  parts_.ForEach([&](Part& part) {
    classic::AddNameServerCalls(part.calls, part.calls.loop(), definitions, core.cluster, brokers);
    classic::AddAdminTopicCalls(part.calls, definitions, *metrics.traffic());
    classic::AddAdminGroupCalls(part.calls, definitions, clients_, *metrics.traffic());
    classic::AddAdminResetCalls(part.calls);
    classic::AddLookupCalls(part.calls, definitions);
    classic::AddAdminMemberCalls(part.calls, definitions, clients_);
    classic::AddAssignmentCalls(part.calls, definitions, last_topics);
    classic::AddAdminBrokerCalls(part.calls, *metrics.traffic(), facts);
  });
}

// The address in the id is not compared: it may be that of a gateway, or of a replica that no longer leads.
admin::LocalAdminView::ResolveId ClassicEdge::OffsetIdResolver(index::DefinitionStore& definitions) {
  return [&core = parts_.first().calls.core(), &definitions](const std::string& topic, const std::string& text,
                                                             index::Done<std::string> done) {
    const absl::StatusOr<classic::OffsetMessageId> id = classic::OffsetMessageId::Parse(text);
    // The ids that clients make have the same length, but seldom a port in its place.
    if (!id.ok() || id->store.port < 1 || id->store.port > UINT16_MAX || id->position <= 0)
      return std::move(done)(absl::NotFoundError("this is no offset message id"));
    const LogPosition position{id->position};
    if (!topic.empty()) return FindIdAt(core, {topic}, position, std::move(done));
    definitions.ListTopics([&core, position, done = std::move(done)](
                               const absl::StatusOr<std::vector<index::TopicDefinition>>& all) mutable {
      if (!all.ok()) return std::move(done)(all.status());
      std::vector<std::string> names;
      for (const index::TopicDefinition& one : *all) {
        if (index::IsHeldBy(one, core.shard_name)) names.push_back(one.name);
      }
      FindIdAt(core, std::move(names), position, std::move(done));
    });
  };
}

void ClassicEdge::AskProducersOfBothKinds(broker::Shard& shard, broker::AskProducer ask_others) {
  shard.AskProducersBy([this, ask_others = std::move(ask_others)](const std::string& client_id,
                                                                  broker::OrphanedTransaction question,
                                                                  absl::AnyInvocable<void(bool) &&> taken) {
    process_.server().data_plane().Post(
        [this, &ask_others, client_id, question = std::move(question), taken = std::move(taken)]() mutable {
          if (!clients_.FindProducer(client_id, "").has_value())
            return ask_others(client_id, std::move(question), std::move(taken));
          classic::AskClassicProducer(parts_.first().calls, clients_, client_id, question, std::move(taken));
        });
  });
}

void ClassicEdge::Stop() { server_.Stop(kForLastAnswers); }

std::string DescribeToldAddress(const std::string& configured) {
  if (!configured.empty()) return configured;
  return "the local address of each connection; behind a port mapping, set server.advertise";
}

absl::Status ListenOnClassicPort(Process& process) {
  const std::string& wanted = process.options().server.classic_listen;
  if (wanted == "none") return absl::OkStatus();
  const bool if_free = wanted == "auto";
  const std::string address = if_free ? kUsualAddress : wanted;
  const absl::Status listens = process.server().AlsoListenOn(address);
  if (listens.ok()) {
    FULMAR_LOG(kInfo, "classic_port", {{"address", address}});
  } else if (if_free) {
    FULMAR_LOG(kInfo, "classic_port_not_used", {{"address", address}, {"why", listens}});
  } else {
    return Annotate(listens, "server.classic_listen");
  }
  return absl::OkStatus();
}

void TakeClassicConnections(Process& process, classic::Server& server) {
  process.server().TakeClassic([&server](std::unique_ptr<common::Socket> socket, std::shared_ptr<void> counted) {
    server.Add(std::move(socket), std::move(counted));
  });
  if (process.options().server.classic_listen == "none") return;
  for (common::HostPort where : process.server().Addresses()) {
    where.port -= classic::kVipPortDistance;
    const std::string address = common::FormatHostPort(where);
    if (const absl::Status listens = process.server().BorrowPort(address); !listens.ok()) {
      FULMAR_LOG(kInfo, "vip_port_not_used", {{"address", address}, {"why", listens}});
      continue;
    }
    server.KnowVipPort(where.port);
    FULMAR_LOG(kInfo, "vip_port", {{"address", address}});
  }
}

}  // namespace fulmar
