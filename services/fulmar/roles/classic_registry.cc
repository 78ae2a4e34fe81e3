#include "services/fulmar/roles/classic_registry.h"

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/edge/with_user.h"
#include "services/classic/admin/admin_call.h"
#include "services/classic/admin/name_server_calls.h"
#include "services/classic/routes/route_calls.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/send_header.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"
#include "services/common/threads/run_and_wait.h"
#include "services/fulmar/roles/classic_edge.h"

namespace fulmar {
namespace {

constexpr absl::Duration kForAnswers = absl::Milliseconds(250);
// Go waits 6 s for a route, and its Start() fails if it is refused.
constexpr absl::Duration kLongestRouteWait = absl::Seconds(5);
// Brokers announce themselves every 2 s. Calls no longer wait for one that has not done so by this time.
constexpr absl::Duration kBrokersHeard = absl::Seconds(3);

// The route of such a topic is right already, whichever other shards have not announced themselves yet.
bool HasAllLeaders(const registry::RouteTable& table, const std::string& name) {
  const std::optional<index::TopicDefinition> topic = table.FindTopic(name);
  const std::vector<std::string> holders = topic ? index::HoldersOf(*topic) : std::vector<std::string>();
  return !holders.empty() && table.Leaders(holders).size() == holders.size();
}

// What has to be known before a route is right.
class WhenReady final : public registry::ShardDirectory {
 public:
  WhenReady(registry::ShardDirectory& directory, const registry::RouteTable& table, const std::atomic<bool>& is_ready)
      : directory_(directory), table_(table), is_ready_(is_ready) {}
  void FindTopic(const std::string& name, index::MayCreate may_create,
                 absl::AnyInvocable<void(absl::StatusOr<index::TopicDefinition>) &&> done) override {
    if (is_ready_ || HasAllLeaders(table_, name)) return directory_.FindTopic(name, may_create, std::move(done));
    std::move(done)(errors::HaNotAvailable("this registry has just started, and does not know all brokers yet"));
  }
  void LookUpTopic(const std::string& name,
                   absl::AnyInvocable<void(absl::StatusOr<index::TopicDefinition>) &&> done) override {
    is_ready_ ? directory_.LookUpTopic(name, std::move(done)) : FindTopic(name, index::MayCreate::kNo, std::move(done));
  }
  std::vector<registry::ShardPlace> Shards(const std::vector<std::string>& names) override {
    return is_ready_ || !names.empty() ? directory_.Shards(names) : std::vector<registry::ShardPlace>();
  }
  size_t CountShards() override { return directory_.CountShards(); }

 private:
  registry::ShardDirectory& directory_;
  const registry::RouteTable& table_;
  const std::atomic<bool>& is_ready_;
};

// What clients are told for a registry; empty: the address that each has connected to.
const std::string& ToldAddress(const ProcessOptions& options) {
  return options.registry.classic_address.empty() ? options.server.advertise : options.registry.classic_address;
}

bool TakesEverything(const ProcessOptions& options) {
  return options.registry.route_mode == "gateway" || !options.registry.classic_address.empty();
}

}  // namespace

ClassicRegistry::Part::Part(ClassicRegistry& all, common::EventLoop& loop, registry::ShardDirectory& directory,
                            index::DefinitionStore& definitions, gateway::ShardsClient& leaders)
    : calls(loop, all.process_.machine().clock, &all.process_.access(), all.bounds_),
      passed(leaders, loop, calls.clock()),
      shards(calls, passed, leaders, directory, all.started_ + kBrokersHeard) {
  const ProcessOptions& options = all.process_.options();
  const bool is_gateway = TakesEverything(options);
  calls.Add(classic::kGetRouteInfoByTopic,
            classic::RouteHandler(loop, *all.directory_,
                                  {.cluster = options.server.cluster_name,
                                   .auto_create_topics = options.definitions.auto_create_topics,
                                   .auto_create_queues = options.definitions.auto_create_queues,
                                   .takes_everything = is_gateway,
                                   .advertised = ToldAddress(options)}));
  classic::AddNameServerCalls(calls, loop, definitions, options.server.cluster_name,
                              [&all](const classic::Session& session) { return all.BrokersFor(session); });
  calls.HoldUntil(classic::kGetRouteInfoByTopic, [&all](const classic::Call& call, absl::Duration came) {
    return all.HasWaitedForShards(came) || all.NeedsNoOtherShards(call);
  });
  calls.HoldUntil(classic::kGetBrokerClusterInfo,
                  [&all](const classic::Call&, absl::Duration came) { return all.HasWaitedForShards(came); });
  calls.CountRefusalsIn(all.process_.refusals());
  calls.AddForOthers([this, &all, is_gateway](classic::Call call, classic::Reply reply) {
    is_gateway ? shards.Pass(std::move(call), std::move(reply)) : all.StandIn(std::move(call), std::move(reply));
  });
  all.server_.ServeOn(loop, calls, all.process_.server().connections_of(loop));
}

ClassicRegistry::ClassicRegistry(Process& process, registry::ShardDirectory& directory,
                                 const registry::RouteTable& table, index::DefinitionStore& definitions,
                                 const common::PerLoop<gateway::ShardsClient>& shards)
    : process_(process),
      table_(table),
      started_(process.machine().clock.Steady()),
      directory_(std::make_unique<WhenReady>(directory, table, is_ready_)),
      bounds_(std::make_shared<classic::SharedBounds>(process.server().data_plane(), process.machine().clock,
                                                      &process.access())),
      server_(process.machine().metrics),
      parts_(process.server().loops(),
             [&](common::EventLoop& loop) { return Part(*this, loop, directory, definitions, shards.of(loop)); }) {
  TakeClassicConnections(process, server_);
  const ProcessOptions& options = process.options();
  const std::string here = DescribeToldAddress(ToldAddress(options));
  FULMAR_LOG(kInfo, "classic_clients",
             {{"name_server", process.advertised()},
              {"told_address", TakesEverything(options) ? here : "those that the brokers advertise"}});
}

bool ClassicRegistry::HasWaitedForShards(absl::Duration since) const {
  const absl::Duration now = process_.machine().clock.Steady();
  return is_ready_ || now >= since + kLongestRouteWait ||
         (directory_->CountShards() == 0 && now >= started_ + kBrokersHeard);
}

bool ClassicRegistry::NeedsNoOtherShards(const classic::Call& call) const {
  const std::string topic(call.fields().Text("topic"));
  // Java asks for this route in advance, and its first send waits behind that. It asks again if it has a use for it.
  if (topic == classic::kTemplateTopic) return call.request.language == classic::kJava;
  // Whether a gateway can pass on the requests of other clients depends on the number of all shards.
  if (TakesEverything(process_.options()) && !classic::NamesShards(call.request.language, call.request.version))
    return false;
  return !topic.starts_with(index::kRetryPrefix) && HasAllLeaders(table_, topic);
}

std::map<std::string, std::string> ClassicRegistry::BrokersFor(const classic::Session& session) const {
  const ProcessOptions& options = process_.options();
  const std::string here = classic::AddressFor(session, ToldAddress(options));
  const std::vector<registry::ShardPlace> places = directory_->Shards({});
  const bool is_passed_on =
      TakesEverything(options) && classic::CanPassOn(session.language(), session.version(), directory_->CountShards());
  std::map<std::string, std::string> brokers;
  for (const registry::ShardPlace& place : places)
    brokers[place.name] = is_passed_on ? here : registry::ToString(place.leader);
  return brokers;
}

// For a client with direct routes this is a broker that takes messages (AddRouteCalls), so it asks here what it asks
// every broker.
void ClassicRegistry::StandIn(classic::Call call, classic::Reply reply) {
  switch (call.request.code) {
    case classic::kSendMessage:
    case classic::kSendMessageV2:
    case classic::kSendBatchMessage:
      return PassMessage(std::move(call), std::move(reply));
    case classic::kEndTransaction:
      // Flink commits with a new producer, which sends to its name server as long as it has no route.
      return parts_.here().shards.Pass(std::move(call), std::move(reply));
    case classic::kHeartBeat:
    case classic::kUnregisterClient:
      return std::move(reply)({});  // the shards hear it themselves
    case classic::kGetConsumerListByGroup:
    case classic::kCheckClientConfig:
    case classic::kGetTopicConfig:
    case classic::kQueryAssignment:
      // All shards know the same.
      if (const std::vector<registry::ShardPlace> places = directory_->Shards({}); !places.empty())
        return parts_.here().passed.Pass(places.front().name, std::move(call), std::move(reply));
      return std::move(reply)(classic::ErrorAnswer(errors::HaNotAvailable("this registry knows no broker yet")));
    case classic::kGetTopicStatsInfo:
    case classic::kInvokeBrokerToResetOffset:
    case classic::kQueryMessage: {
      // Tools ask every broker of a topic. This one has no queues to read.
      classic::Answer nothing;
      nothing.body = classic::QueueTable("").Text();
      if (call.request.code == classic::kQueryMessage)
        nothing = {
            .code = classic::kQueryNotFound, .remark = "the messages are at the shards", .fields = {}, .body = {}};
      return std::move(reply)(std::move(nothing));
    }
    default:
      std::move(reply)(classic::ErrorAnswer(errors::Unsupported(
          absl::StrCat("request code ", call.request.code,
                       " is for brokers: with registry.route_mode 'direct', registries only tell where these are"))));
  }
}

void ClassicRegistry::PassMessage(classic::Call call, classic::Reply reply) {
  const absl::StatusOr<classic::SendHeader> header = classic::ParseSendHeader(call.request);
  if (!header.ok()) return std::move(reply)(classic::ErrorAnswer(header.status()));
  // The end of a transaction goes where it began, without the topic, and must reach the shard. With this answer, the
  // producer sends the message to another broker: the shard itself.
  if (classic::IsHalf(classic::ParseProperties(header->properties)))
    return std::move(reply)(classic::ErrorAnswer(errors::HaNotAvailable("transactions begin at the shard itself")));
  using Found = absl::StatusOr<index::TopicDefinition>;
  // Only the shard refuses a send, but a topic must not be created for one that it will refuse.
  const security::Rights* const rights = call.caller.rights();
  const bool may_send = rights == nullptr || rights->MayPub(header->topic);
  const index::MayCreate may_create = may_send ? broker::MayCreateOf(call.caller) : index::MayCreate::kNo;
  directory_->FindTopic(
      header->topic, may_create,
      classic::OnLoop<Found>(parts_.here().calls.loop(), [this, call = std::move(call),
                                                          reply = std::move(reply)](const Found& found) mutable {
        if (!found.ok()) return std::move(reply)(classic::ErrorAnswer(found.status()));
        for (const registry::ShardPlace& place : directory_->Shards(index::HoldersOf(*found))) {
          if (index::GetsSends(*found, place.name))
            return parts_.here().passed.Pass(place.name, std::move(call), std::move(reply));
        }
        std::move(reply)(classic::ErrorAnswer(errors::HaNotAvailable("no shard of the topic is known here")));
      }));
}

void ClassicRegistry::Stop() {
  parts_.ForEach([](Part& part) { common::RunAndWait(part.calls.loop(), [&part] { part.passed.Stop(); }); });
  server_.Stop(kForAnswers);
}

}  // namespace fulmar
