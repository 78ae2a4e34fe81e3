#include <algorithm>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/admin/cluster_problems.h"
#include "services/admin/leader_views.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/classic_readers.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/replica_steps.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using admin::v1::Replica;
using admin::v1::ShardReplicas;
using nlohmann::ordered_json;

const char* RoleText(const Replica& replica) {
  switch (replica.role()) {
    case admin::v1::REPLICA_ROLE_LEADER: return "leader";
    case admin::v1::REPLICA_ROLE_FOLLOWER: return "follower";
    case admin::v1::REPLICA_ROLE_LEARNER: return "learner";
    default: return "none";  // it runs, but is no member
  }
}

std::string DiskText(const Replica& replica) {
  if (!replica.has_free_disk_bytes()) return "-";
  return absl::StrCat(admin::IsFull(replica) ? "FULL, " : "", BytesText(replica.free_disk_bytes()), " free");
}

bool IsFollowersView(const ShardReplicas& shard) { return shard.problem().empty() && admin::LeaderIn(shard) != nullptr && !admin::IsLeadersView(shard); }

bool IsLagKnown(const ShardReplicas& shard, const Replica& replica) { return !replica.lag_unknown() && !IsFollowersView(shard); }

const char* StateText(const ShardReplicas& shard, const Replica& replica) {
  if (replica.active()) return "active";
  return IsFollowersView(shard) ? "unknown" : "silent";
}

std::string ProblemText(const ShardReplicas& shard, const Replica& replica) {
  if (!shard.problem().empty()) return shard.problem();
  return replica.ailment().empty() ? "-" : admin::AilmentText(replica);
}

absl::Status List(Session& session, const std::string& shard, bool json) {
  const absl::StatusOr<std::vector<ShardReplicas>> shards = ListOf(session, shard);
  if (!shards.ok()) return shards.status();
  if (json) {
    ordered_json out = ordered_json::array();
    for (const ShardReplicas& one : *shards) {
      ordered_json replicas = ordered_json::array();
      for (const Replica& replica : one.replicas()) {
        replicas.push_back({{"id", replica.id()},
                            {"role", RoleText(replica)},
                            {"endpoint", replica.endpoint()},
                            {"active", replica.active()},
                            {"matched", replica.matched()},
                            {"lag", IsLagKnown(one, replica) ? ordered_json(replica.lag()) : ordered_json()},
                            {"diskFull", admin::IsFull(replica)},
                            {"ailment", replica.ailment()}});
        if (replica.has_write_micros()) replicas.back()["writeMicros"] = replica.write_micros();
        if (replica.has_free_disk_bytes()) replicas.back()["freeDiskBytes"] = replica.free_disk_bytes();
      }
      out.push_back({{"shard", one.shard()}, {"term", one.term()}, {"changing", one.changing()}, {"problem", one.problem()}, {"replicas", replicas}});
    }
    std::cout << out.dump() << "\n";
    return absl::OkStatus();
  }
  std::vector<std::vector<std::string>> rows;
  for (const ShardReplicas& one : *shards) {
    for (const Replica& replica : one.replicas()) {
      rows.push_back({one.shard(), absl::StrCat(replica.id()), RoleText(replica), StateText(one, replica), IsLagKnown(one, replica) ? absl::StrCat(replica.lag()) : "?", DiskText(replica),
                      absl::StrCat(one.term()), replica.endpoint().empty() ? "-" : replica.endpoint(), ProblemText(one, replica)});
    }
  }
  std::cout << Table({"SHARD", "REPLICA", "ROLE", "STATE", "LAG", "DISK", "TERM", "ENDPOINT", "PROBLEM"}, rows);
  if (std::ranges::any_of(*shards, IsFollowersView))
    std::cerr << "This server does not lead, so it does not know how the others are. Ask its leader; `fulmarctl shard list SHARD` does that\n";
  return absl::OkStatus();
}

// Raft removes an unknown id without complaint, so a typo would pass for a success.
absl::Status CheckIsMember(Session& session, const std::string& shard, uint64_t id) {
  const absl::StatusOr<Replica> replica = MemberOf(session, shard, id);
  if (!replica.ok() || HasVote(*replica) || replica->role() == admin::v1::REPLICA_ROLE_LEARNER) return replica.status();
  return absl::NotFoundError(absl::StrCat("shard '", shard, "' has no replica ", id, ", so nothing was changed; `fulmarctl shard list` shows the ids"));
}

struct Arguments {
  std::string shard;
  uint64_t id = 0, with = 0;
  bool learner = false, cancel = false, no_wait = false, force = false;
};

void Told(bool json, const Arguments& arguments, const std::string& what) {
  if (json) {
    std::cout << ordered_json({{"shard", arguments.shard}, {"done", what}}).dump() << "\n";
  } else {
    std::cout << "shard " << arguments.shard << ": " << what << "\n";
  }
}

absl::Status Add(Session& session, const Arguments& arguments, bool json) {
  const auto kind = arguments.learner ? admin::v1::REPLICA_CHANGE_KIND_ADD_LEARNER : admin::v1::REPLICA_CHANGE_KIND_ADD_VOTER;
  absl::Status status = arguments.learner ? absl::OkStatus() : Fill(session, arguments.shard, arguments.id);
  if (status.ok()) status = Change(session, arguments.shard, {ChangeOf(kind, arguments.id)});
  if (!status.ok()) return status;
  Told(json, arguments, absl::StrCat("replica ", arguments.id, arguments.learner ? " is a learner" : " takes part"));
  return absl::OkStatus();
}

absl::Status Promote(Session& session, const Arguments& arguments, bool json) {
  const absl::Status known = CheckIsMember(session, arguments.shard, arguments.id);
  return known.ok() ? Add(session, arguments, json) : known;
}

absl::Status Remove(Session& session, const Arguments& arguments, bool json) {
  absl::Status status = CheckIsMember(session, arguments.shard, arguments.id);
  if (status.ok()) status = Change(session, arguments.shard, {ChangeOf(admin::v1::REPLICA_CHANGE_KIND_REMOVE, arguments.id)});
  if (status.ok()) Told(json, arguments, absl::StrCat("replica ", arguments.id, " is removed; stop it, and never use its id again"));
  return status;
}

// In one step, so that at no moment fewer replicas than before hold what is acknowledged.
absl::Status Replace(Session& session, const Arguments& arguments, bool json) {
  if (arguments.id == arguments.with) return absl::InvalidArgumentError("the new replica needs another id than the old one");
  absl::Status status = CheckIsMember(session, arguments.shard, arguments.id);
  if (status.ok()) status = Fill(session, arguments.shard, arguments.with);
  if (status.ok()) {
    status = Change(session, arguments.shard, {ChangeOf(admin::v1::REPLICA_CHANGE_KIND_ADD_VOTER, arguments.with),
                                               ChangeOf(admin::v1::REPLICA_CHANGE_KIND_REMOVE, arguments.id)});
  }
  if (status.ok()) Told(json, arguments, absl::StrCat("replica ", arguments.with, " has replaced ", arguments.id));
  return status;
}

absl::Status Transfer(Session& session, const Arguments& arguments, bool json) {
  admin::v1::TransferLeaderRequest request;
  request.set_shard(arguments.shard);
  request.set_to(arguments.id);
  admin::v1::TransferLeaderResponse response;
  const auto context = session.NewContext(session.options().timeout_given ? absl::ZeroDuration() : kSilence);
  if (const grpc::Status asked = session.admin().TransferLeader(context.get(), request, &response); !asked.ok()) return session.ToStatus(asked, *context);
  Told(json, arguments, arguments.id == 0 ? "another replica leads" : absl::StrCat("replica ", arguments.id, " leads"));
  return absl::OkStatus();
}

bool Names(const google::protobuf::RepeatedPtrField<std::string>& shards, const std::string& shard) {
  return std::find(shards.begin(), shards.end(), shard) != shards.end();
}

// As far as the offset service knows, which may have lost some.
absl::StatusOr<std::vector<admin::v1::Topic>> TopicsOn(Session& session, const std::string& shard) {
  const auto answer = CallAdmin(session, &AdminService::Stub::ListTopics, admin::v1::ListTopicsRequest());
  if (!answer.ok()) return answer.status();
  std::vector<admin::v1::Topic> topics;
  for (const admin::v1::Topic& topic : answer->topics()) {
    if (Names(topic.shards(), shard) || Names(topic.closed_shards(), shard)) topics.push_back(topic);
  }
  return topics;
}

// Why the topic is still there.
std::string WaitsFor(Session& session, const std::string& topic, const std::string& shard) {
  const TopicDescription answer = DescriptionOf(session, topic);
  if (!answer.ok()) return std::string(answer.status().message());
  for (const admin::v1::MovingFrom& moving : answer->moving_from()) {
    if (moving.shard() == shard) return moving.waits_for();
  }
  return "it is just leaving";
}

// Names the first few, the user's own before those of the system, which wait for them.
std::string DrainState(Session& session, std::vector<admin::v1::Topic> topics, const std::string& shard) {
  constexpr size_t kNamed = 5;
  std::stable_partition(topics.begin(), topics.end(), [](const admin::v1::Topic& topic) { return !topic.name().starts_with('%'); });
  std::string state = absl::StrCat(topics.size(), topics.size() == 1 ? " topic is" : " topics are", " still there");
  for (size_t i = 0; i < std::min(kNamed, topics.size()); ++i) {
    const std::string& name = topics[i].name();
    const bool is_open = Names(topics[i].shards(), shard);
    absl::StrAppend(&state, "; ", name, ": ", is_open ? "it takes new messages there; if the drain was cancelled, begin it again" : WaitsFor(session, name, shard));
  }
  if (topics.size() > kNamed) absl::StrAppend(&state, "; `fulmarctl topic describe` tells of the others");
  return state + ". Giving the shard up now would lose the messages that are named here";
}

// What the shard's own brokers say.
struct OwnWord {
  enum class Is : uint8_t {
    kNotAsked,    // the endpoint is an offset service, which knows no brokers
    kUnexpected,  // the cluster misses no shard of that name: it is drained and stopped, or there never was one
    kSilent,
    kHolding,
    kEmpty,
  } is;
  std::string why;  // it cannot be called empty
};

OwnWord AskShard(Session& session, const std::string& shard) {
  using Is = OwnWord::Is;
  const auto status = CallAdmin(session, &AdminService::Stub::GetClusterStatus, admin::v1::GetClusterStatusRequest());
  if (!status.ok()) return {Is::kSilent, absl::StrCat("its leader cannot be asked: ", status.status().message())};
  const auto& processes = status->services();
  if (std::all_of(processes.begin(), processes.end(), [](const auto& process) { return process.role() == "offset"; }))
    return {Is::kNotAsked, "an offset service cannot ask a shard whether it is empty: give --endpoint a registry or a broker"};
  const auto own = std::find_if(status->shards().begin(), status->shards().end(), [&](const auto& one) { return one.name() == shard; });
  if (own == status->shards().end() || !own->serving()) {
    return {own == status->shards().end() ? Is::kUnexpected : Is::kSilent,
            "it has no serving leader, and only that knows what it holds. Start its brokers. Giving the shard up now would lose every message that "
            "only it has; see \"A shard that is gone for good\" in docs/scaling.md"};
  }
  if (own->topics() == 0) return {Is::kEmpty, ""};
  return {Is::kHolding, absl::StrCat("its leader still has ", own->topics(), " topics that the offset service does not list there",
                                     own->problem().empty() ? "" : " (" + own->problem() + ")",
                                     ". Bring back or purge those that `fulmarctl topic deleted` shows as set aside. "
                                     "Giving the shard up now would lose their messages")};
}

// One run of `shard drain`.
class ShardDrain {
 public:
  ShardDrain(Session& session, std::string shard) : session_(session), shard_(std::move(shard)) {}

  absl::Status Cancel() { return Ask(/*cancel=*/true); }

  // The cluster no longer misses a drained shard without topics. So one that is away is drained only if the operator does not wait for its word.
  absl::Status Begin(bool waits) {
    using Is = OwnWord::Is;
    for (;;) {
      FULMAR_RETURN_IF_ERROR(TopicsOn(session_, shard_).status());  // from now on, the status has the offset service's shards
      const OwnWord word = AskShard(session_, shard_);
      if (waits && word.is == Is::kNotAsked) return absl::FailedPreconditionError(absl::StrCat(shard_, " is not drained: ", word.why));
      const bool is_in_doubt = word.is == Is::kSilent || word.is == Is::kNotAsked;
      if (!waits && is_in_doubt) std::cerr << "warning: " << shard_ << " has not said what it holds: " << word.why << "\n";
      if (!waits) return Ask(/*cancel=*/false);
      if (is_in_doubt) {
        FULMAR_RETURN_IF_ERROR(Pause(word.why, "The drain has not begun"));
        continue;
      }
      // The shard may go away while the offset service refuses, so it is asked again before each attempt.
      const absl::Status status = Ask(/*cancel=*/false);
      if (!absl::IsResourceExhausted(status)) return status;
      FULMAR_RETURN_IF_ERROR(Pause(std::string(status.message()), "Afterwards, run the drain again"));
    }
  }

  absl::Status AwaitEmpty() {
    for (bool was_empty = false;;) {
      FULMAR_ASSIGN_OR_RETURN(const std::vector<admin::v1::Topic> topics, TopicsOn(session_, shard_));
      const std::string state = topics.empty() ? AskShard(session_, shard_).why : DrainState(session_, topics, shard_);
      if (state.empty() && was_empty) return absl::OkStatus();
      was_empty = state.empty();
      // The offset service may have lost the drain meanwhile. So the shard counts as empty only if it still is after another one.
      if (SeesReturnedTopic(topics) || was_empty) FULMAR_RETURN_IF_ERROR(AskUntilAccepted());
      if (!was_empty) FULMAR_RETURN_IF_ERROR(Pause(state, "It goes on by itself"));
    }
  }

 private:
  bool IsLate() const { return session_.options().timeout_given && absl::Now() - begun_ >= session_.options().timeout; }

  absl::Status Ask(bool cancel) {
    admin::v1::DrainShardRequest request;
    request.set_shard(shard_);
    request.set_cancel(cancel);
    absl::Status status;
    // With many topics, one call is not enough.
    while (absl::IsDeadlineExceeded(status = CallAdmin(session_, &AdminService::Stub::DrainShard, request).status()) && !IsLate()) {
      std::cerr << "no answer yet, asking again: " << status.message() << "\n";
    }
    // Single topics refuse only after the shard has been marked.
    if (!cancel && absl::IsInvalidArgument(status)) std::cerr << "warning: the drain has begun, and other topics may have moved. Run it again later, or with --cancel\n";
    return status;
  }

  // The offset service refuses for the time being while it recovers, for example.
  absl::Status AskUntilAccepted() {
    absl::Status status;
    while (absl::IsResourceExhausted(status = Ask(/*cancel=*/false))) {
      FULMAR_RETURN_IF_ERROR(Pause(std::string(status.message()), "Afterwards, run the drain again"));
    }
    return status;
  }

  // One that a shard has given back to the offset service since the drain began, and that is therefore still open.
  bool SeesReturnedTopic(const std::vector<admin::v1::Topic>& topics) {
    bool found = false;
    for (const admin::v1::Topic& topic : topics) {
      if (seen_.insert(topic.topic_id()).second && Names(topic.shards(), shard_) && TimeOf(topic.created()) < begun_) found = true;
    }
    return found;
  }

  absl::Status Pause(const std::string& state, std::string_view afterwards) {
    if (state != std::exchange(told_, state) || absl::Now() - told_at_ > kSilence) {
      std::cerr << state << "\n";
      told_at_ = absl::Now();
    }
    if (IsLate()) return absl::DeadlineExceededError(absl::StrCat(shard_, " is not empty yet: ", state, ". ", afterwards));
    std::this_thread::sleep_for(absl::ToChronoMilliseconds(2 * kLookPeriod));
    return absl::OkStatus();
  }

  Session& session_;
  const std::string shard_;
  const absl::Time begun_ = absl::Now();
  std::set<uint32_t> seen_;  // ids of topics
  std::string told_;
  absl::Time told_at_ = begun_;
};

// Operators delete topics and groups so that a drain need not wait for them.
void WarnOfDeleted(Session& session, const std::string& shard) {
  const auto answer = CallAdmin(session, &AdminService::Stub::ListDeleted, admin::v1::ListDeletedRequest());
  if (!answer.ok() || answer->deleted().empty()) return;
  std::cerr << "warning: a drain does not wait for deleted topics and groups, so they may come back without their messages on " << shard
            << ". `fulmarctl topic deleted` and `fulmarctl group deleted` list them\n";
}

absl::Status Drain(Session& session, const Arguments& arguments, bool json) {
  ShardDrain drain(session, arguments.shard);
  if (!arguments.cancel) {
    FULMAR_ASSIGN_OR_RETURN(const std::vector<admin::v1::Topic> topics, TopicsOn(session, arguments.shard));
    FULMAR_RETURN_IF_ERROR(CheckReadersOfDrain(session, arguments.shard, topics, Forced{arguments.force}));
  }
  FULMAR_RETURN_IF_ERROR(arguments.cancel ? drain.Cancel() : drain.Begin(/*waits=*/!arguments.no_wait));
  if (!arguments.cancel) WarnOfDeleted(session, arguments.shard);
  if (arguments.cancel || arguments.no_wait) {
    Told(json, arguments, arguments.cancel ? "new topics may begin there again" : "takes no new messages; its topics leave when their messages there are consumed");
    return absl::OkStatus();
  }
  FULMAR_RETURN_IF_ERROR(drain.AwaitEmpty());
  Told(json, arguments, "is empty; its brokers can be stopped for good");
  return absl::OkStatus();
}

absl::Status AcceptLoss(Session& session, const Arguments& arguments, bool json) {
  admin::v1::AcceptLossRequest request;
  request.set_log(arguments.shard);
  FULMAR_RETURN_IF_ERROR(CallAdmin(session, &AdminService::Stub::AcceptLoss, request).status());
  Told(json, arguments, "the cluster goes on without what it has lost");
  return absl::OkStatus();
}

}  // namespace

void AddShardCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* shard = app.add_subcommand("shard", "Show and change the replicas of shards")->require_subcommand(1);
  const auto add = [&](const char* name, const char* help, absl::Status (*run)(Session&, const Arguments&, bool)) {
    auto arguments = std::make_shared<Arguments>();
    CLI::App* command = shard->add_subcommand(name, help);
    command->callback([&invocation, arguments, run] {
      invocation.run = [&invocation, arguments, run](Session& session) {
        EndOnInterrupt();
        return run(session, *arguments, invocation.json);
      };
    });
    return std::pair(command, arguments);
  };
  const auto with_shard = [](const auto& made) { made.first->add_option("SHARD", made.second->shard, "The name of the shard. For the offset service: \"offset\"")->required(); };

  const auto list = add("list", "List all replicas with their roles, and how many log entries they are behind",
                        [](Session& session, const Arguments& arguments, bool json) { return List(session, arguments.shard, json); });
  list.first->add_option("SHARD", list.second->shard, "Only this shard, or \"offset\" for the offset service");

  const auto added = add("add", "Add a replica that was started with replica.joins, as soon as it has copied everything", Add);
  with_shard(added);
  added.first->add_option("ID", added.second->id, "The replica.id of the new replica. No other replica may ever have had it")->required();
  added.first->add_flag("--learner", added.second->learner, "Add it without a vote, as an asynchronous copy");

  const auto promoted = add("promote", "Give a learner a vote", Promote);
  with_shard(promoted);
  promoted.first->add_option("ID", promoted.second->id, "The id of the replica")->required();

  const auto removed = add("remove", "Remove a replica from its shard", Remove);
  with_shard(removed);
  removed.first->add_option("ID", removed.second->id, "The id of the replica")->required();

  const auto replaced = add("replace", "Replace a replica by a new one", Replace);
  with_shard(replaced);
  replaced.first->add_option("OLD", replaced.second->id, "The id of the old replica")->required();
  replaced.first->add_option("NEW", replaced.second->with, "The id of the new replica, which was started with replica.joins")->required();

  const auto drained = add("drain", "Empty a shard so that you can remove it: new messages go to the others, and the command waits until everything is consumed", Drain);
  with_shard(drained);
  drained.first->add_flag("--force", drained.second->force, "Go ahead even if new messages would overtake the backlog of an ordered classic listener");
  drained.first->add_flag("--no-wait", drained.second->no_wait, "Return at once, also if the shard is away. That does not say that it is empty: run the command again without this flag");
  drained.first->add_flag("--cancel", drained.second->cancel, "Use the shard for new topics again. To bring back topics that are leaving, use `topic update --shards`");

  with_shard(add("accept-loss", "Go on without the data that a shard or the offset service has lost, or without the report of a shard that is gone. "
                                "It deletes nothing", AcceptLoss));

  const auto transferred = add("transfer", "Make another replica the leader. Messages in flight stay with their consumers; those of the stream API "
                                           "must settle or keep their batches on a new stream", Transfer);
  with_shard(transferred);
  transferred.first->add_option("ID", transferred.second->id, "The id of the next leader. Without it, the replica that has most of the log");
}

}  // namespace fulmar::ctl
