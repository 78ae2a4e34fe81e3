#include "services/classic/routes/route_calls.h"

#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/classic/wire/cluster_name.h"
#include "services/classic/wire/route_json.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"

namespace fulmar::classic {
namespace {

using index::kRetryPrefix;

absl::Status NoSuchTopic(std::string_view topic) {
  return errors::TopicNotFound(
      absl::StrCat("topic '", topic, "' does not exist, and topics are not created automatically"));
}

// A consumer whose queues the server assigns also asks for %RETRY%GROUP_TOPIC, and after a refusal every second. All
// retry topics have the same route, so any consumer may know it.
absl::Status CheckRetryRoute(const security::Caller& caller, std::string_view topic) {
  const std::string_view group = topic.substr(kRetryPrefix.size());
  return group.find('_') == group.npos ? caller.CheckGroup(group) : caller.CheckNeed(security::Need::kGroup, "");
}

// RocketMQ Streams creates these topics itself, but only if they have no route. It asks exactly as a consumer does.
bool IsOfStreams(std::string_view topic) { return topic.ends_with("-shuffleTopic") || topic.ends_with("-stateTopic"); }

class Routes {
 public:
  Routes(common::Executor& loop, registry::ShardDirectory& directory, RouteOptions options)
      : loop_(loop), directory_(directory), options_(std::move(options)) {}

  void Get(const Call& call, Reply reply) {
    const absl::StatusOr<std::string> topic = call.fields().Required("topic");
    if (!topic.ok()) return std::move(reply)(ErrorAnswer(topic.status()));
    if (*topic == kTemplateTopic) {
      absl::Status allowed = call.caller.CheckKnown();
      if (allowed.ok() && !options_.auto_create_topics) allowed = NoSuchTopic(*topic);
      if (allowed.ok() && !call.caller.MayCreate())
        allowed = errors::TopicNotFound("this user has no template for new topics: create them, or add `create: true`");
      return Everywhere(call, allowed, options_.auto_create_queues, kReadable | kWritable | kInheritable,
                        std::move(reply));
    }
    if (topic->starts_with(kRetryPrefix))
      return Everywhere(call, CheckRetryRoute(call.caller, *topic), 1, kReadable | kWritable, std::move(reply));
    if (const absl::Status allowed = call.caller.CheckRoute(*topic); !allowed.ok())
      return std::move(reply)(ErrorAnswer(allowed));
    if (*topic == ReplyTopicOf(options_.cluster) || *topic == options_.cluster)
      return Everywhere(call, absl::OkStatus(), 1, kReadable | kWritable, std::move(reply));
    GetOfTopic(*topic, AskerOf(call), std::move(reply));
  }

 private:
  struct Asker {
    std::shared_ptr<Session> session;
    bool wants_quoted_ids;
    Language language;
    int32_t version;
    index::MayCreate may_create;
  };
  static Asker AskerOf(const Call& call) {
    return {.session = call.session,
            .wants_quoted_ids = WantsQuotedIds(call.request),
            .language = call.request.language,
            .version = call.request.version,
            .may_create = broker::MayCreateOf(call.caller)};
  }

  // The route of a missing topic is known beforehand if there is only one way to one shard.
  bool IsForeseeable() {
    return options_.auto_create_topics && options_.takes_everything &&
           (!options_.own_shard.empty() || directory_.Shards({}).size() == 1);
  }

  void GetOfTopic(const std::string& topic, const Asker& asker, Reply reply) {
    using Found = absl::StatusOr<index::TopicDefinition>;
    // A dead-letter topic is made only for a group that exists, and the mirror has no other way to get one.
    const bool is_ordinary = !topic.starts_with(index::kDeadLetterPrefix);
    const bool is_tool = is_ordinary && (asker.session->is_tool() || IsOfStreams(topic));
    const bool foresees = is_ordinary && !is_tool && asker.may_create == index::MayCreate::kYes && IsForeseeable();
    auto answer = OnLoop<Found>(loop_, [this, asker, foresees, reply = std::move(reply)](Found found) mutable {
      if (foresees && absl::IsNotFound(found.status())) found.emplace().queues = options_.auto_create_queues;
      std::move(reply)(found.ok() ? RouteOf(*found, asker) : ErrorAnswer(found.status()));
    });
    if (is_tool || foresees) return directory_.LookUpTopic(topic, std::move(answer));
    directory_.FindTopic(topic, asker.may_create, std::move(answer));
  }

  Answer RouteOf(const index::TopicDefinition& topic, const Asker& asker) {
    const std::vector<std::string> holders = index::HoldersOf(topic);
    std::vector<RouteShard> shards = Shards(asker, holders);
    if (shards.empty() && !holders.empty() && !directory_.Shards({}).empty()) {
      return ErrorAnswer(
          errors::HaNotAvailable(absl::StrCat("topic '", topic.name, "' is on ", absl::StrJoin(holders, ", "),
                                              ", where no broker serves now; `fulmarctl cluster status` says why")));
    }
    for (RouteShard& shard : shards) {
      shard.queues = topic.queues;
      shard.unwritable = topic.queues - index::QueuesForSends(topic);
      if (!index::GetsSends(topic, shard.name)) shard.perm = kReadable;
    }
    // Tools expect every broker of a route in the list of the cluster.
    if (!asker.session->is_tool()) AddDetour(*asker.session, shards);
    return ToAnswer(shards, asker.wants_quoted_ids);
  }

  void Everywhere(const Call& call, const absl::Status& allowed, int32_t queues, int32_t perm, Reply reply) {
    if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
    const Asker asker = AskerOf(call);
    std::vector<RouteShard> shards = Shards(asker, {});
    for (RouteShard& shard : shards) {
      shard.queues = queues;
      shard.perm = perm;
    }
    std::move(reply)(ToAnswer(shards, asker.wants_quoted_ids));
  }

  void AddDetour(const Session& session, std::vector<RouteShard>& shards) const {
    if (options_.takes_everything || shards.size() != 1 || shards[0].perm == kReadable) return;
    shards.push_back({.name = registry::NameOfDetour(shards[0].name),
                      .addresses = {{0, AddressFor(session, options_.advertised)}},
                      .perm = kWritable,
                      .queues = 1});
  }

  bool IsPassedOn(const Asker& asker) {
    if (!options_.takes_everything) return false;
    if (CanPassOn(asker.language, asker.version, directory_.CountShards())) return true;
    FULMAR_LOG_EVERY(
        absl::Minutes(10), kInfo, "classic_client_sent_to_brokers",
        {{"client", asker.session->peer().ToText()},
         {"why", "its requests do not say which shard they are for, so it must reach the brokers itself"}});
    return false;
  }

  std::vector<RouteShard> Shards(const Asker& asker, const std::vector<std::string>& names) {
    const std::string here = AddressFor(*asker.session, options_.advertised);
    if (!options_.own_shard.empty()) return {{.name = options_.own_shard, .addresses = {{0, here}}}};
    const bool is_passed_on = IsPassedOn(asker);
    std::vector<RouteShard> shards;
    for (const registry::ShardPlace& place : directory_.Shards(names)) {
      RouteShard& shard = shards.emplace_back();
      shard.name = place.name;
      if (is_passed_on) {
        shard.addresses.emplace_back(0, here);
        continue;
      }
      shard.addresses.emplace_back(0, registry::ToString(place.leader));
      for (const auto& [id, endpoint] : place.replicas)
        shard.addresses.emplace_back(SuggestedBroker(id), registry::ToString(endpoint));
    }
    return shards;
  }

  Answer ToAnswer(const std::vector<RouteShard>& shards, bool is_quoted) const {
    if (shards.empty())
      return ErrorAnswer(
          errors::HaNotAvailable("no shard has announced itself to this registry: start the brokers, "
                                 "and name this registry in their broker.registries"));
    return {.code = kSuccess, .remark = {}, .fields = {}, .body = RouteJson(options_.cluster, shards, is_quoted)};
  }

  common::Executor& loop_;
  registry::ShardDirectory& directory_;
  const RouteOptions options_;
};

}  // namespace

std::string AddressFor(const Session& session, const std::string& advertised) {
  return advertised.empty() ? common::FormatHostPort({session.local().ToText(), session.local().port}) : advertised;
}

bool NamesShards(Language language, int32_t version) {
  constexpr int32_t k495 = 403, k500 = 413, k510 = 433;
  return language == kJava && version >= k495 && (version < k500 || version >= k510);
}

bool CanPassOn(Language language, int32_t version, size_t shards) {
  return shards <= 1 || NamesShards(language, version);
}

CallTable::Handler RouteHandler(common::Executor& loop, registry::ShardDirectory& directory, RouteOptions options) {
  const auto routes = std::make_shared<Routes>(loop, directory, std::move(options));
  return [routes](const Call& call, Reply reply) { routes->Get(call, std::move(reply)); };
}

void AddRouteCalls(CallTable& calls, common::Executor& loop, registry::ShardDirectory& directory,
                   RouteOptions options) {
  calls.Add(kGetRouteInfoByTopic, RouteHandler(loop, directory, std::move(options)));
}

}  // namespace fulmar::classic
