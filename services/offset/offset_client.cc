#include "services/offset/offset_client.h"

#include <algorithm>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/offset/v1/offset.pb.h"
#include "services/common/encoding/history_bytes.h"
#include "services/common/grpc/replicas_client.h"
#include "services/common/grpc/rpc_client.h"
#include "services/offset/offset_convert.h"

namespace fulmar::offset {

using index::DefinitionEvent;
using index::GroupDefinition;
using index::QueueProgress;
using index::TopicDefinition;

namespace {

template <class T>
absl::StatusOr<T> NotOurs(const absl::StatusOr<T>& decoded) {
  if (decoded.ok()) return decoded;
  return absl::DataLossError(absl::StrCat("answer of the offset service: ", decoded.status().message()));
}

constexpr uint64_t kMostReservedProgress = 1 << 22;
constexpr int64_t kMostTimeoutsOfClaim = 8;

template <class Request>
void SetClaimant(Request& request, index::ShardLog shard, Term term, const std::string& address) {
  request.set_shard(std::move(shard.name));
  request.set_term(term.value);
  request.set_log(shard.log);
  request.set_address(address);
  request.mutable_format()->set_version(shard.format_version);
  request.mutable_format()->set_newest(shard.newest_format_version);
  request.mutable_format()->set_is_empty(shard.is_empty);
  request.mutable_format()->set_leadership(shard.leadership);
  request.mutable_format()->set_position(shard.position.value);
  request.mutable_format()->set_history(EncodeHistory(shard.history));
  request.mutable_format()->set_sighting(index::Encode(shard.of_store));
  *request.mutable_format()->mutable_drains() = ToProto(shard.drains);
}

template <class T>
absl::Status AddDecoded(const google::protobuf::RepeatedPtrField<std::string>& encoded,
                        absl::StatusOr<T> (*decode)(std::string_view), std::vector<T>& all) {
  for (const std::string& bytes : encoded) {
    absl::StatusOr<T> one = NotOurs(decode(bytes));
    if (!one.ok()) return one.status();
    all.push_back(*std::move(one));
  }
  return absl::OkStatus();
}

absl::Status AddProgress(const v1::ClaimResponse& part, std::vector<QueueProgress>& all) {
  all.reserve(std::min(part.total(), kMostReservedProgress));
  return AddDecoded(part.progress(), index::DecodeProgress, all);
}

}  // namespace

// The service at the other end. Shared with its watches.
class OffsetClient::Calls {
 public:
  using Patience = common::ReplicasClient::Patience;

  Calls(common::RpcClients& clients, const Channels& replicas, common::Executor& timers, absl::Duration timeout)
      : replicas_(std::make_shared<common::ReplicasClient>(clients, replicas, "fulmar.offset.v1.OffsetService", timers)), timeout_(timeout) {}

  // One request, one answer. `finish` gets OK and the answer, or the error.
  template <class Request, class Response>
  void Unary(const char* method, const Request& request, absl::AnyInvocable<void(absl::StatusOr<Response>) &&> finish,
             Patience patience = Patience::kUntilTimeout) {
    replicas_->Unary<Response>(method, request, timeout_, patience,
                               [finish = std::move(finish)](const grpc::Status& status, const grpc::ClientContext& context, Response& response) mutable {
                                 if (status.ok()) std::move(finish)(std::move(response));
                                 else std::move(finish)(FromGrpc(status, context));
                               },
                               Metadata());
  }

  // One request, an answer in parts; `add` gets each, its first error is the result.
  template <class Request, class Part>
  void Parts(const char* method, const Request& request, std::function<absl::Status(const Part&)> add, absl::AnyInvocable<void(absl::Status) &&> finish,
             Patience patience = Patience::kUntilTimeout, int64_t timeouts = 1) {
    auto whole = std::make_shared<Whole<Part>>(Whole<Part>{std::move(add), std::move(finish)});
    replicas_->Ask(timeout_ * timeouts, patience, [method = std::string(method), request, whole, metadata = Metadata()](const common::ReplicasClient::Try& one) {
      auto reader = std::make_shared<PartsReader<Request, Part>>(one, method, whole);
      for (const auto& [key, value] : metadata) reader->context().AddMetadata(key, value);
      reader->SetTimeout(one.timeout);
      reader->WriteLast(request);
      reader->Start();
    });
  }

  void Introduce(const v1::ClaimRequest& shard) {
    absl::MutexLock lock(&mutex_);
    metadata_ = {{kShardHeader, absl::Base64Escape(shard.SerializeAsString())}};
  }
  common::RpcMetadata Metadata() const {
    absl::MutexLock lock(&mutex_);
    return metadata_;
  }

  std::shared_ptr<common::RpcClient> ForWatch(size_t tries) { return replicas_->ReplicaFor(tries); }
  void Close() { replicas_->Close(); }

 private:
  template <class Part>
  struct Whole {
    std::function<absl::Status(const Part&)> add;
    absl::AnyInvocable<void(absl::Status) &&> finish;
  };

  template <class Request, class Part>
  class PartsReader final : public common::ClientStream<Request, Part> {
   public:
    PartsReader(const common::ReplicasClient::Try& one, const std::string& method, std::shared_ptr<Whole<Part>> whole)
        : common::ClientStream<Request, Part>(one.replica, method), try_(one), whole_(std::move(whole)) {}

   private:
    void OnMessage(Part& part) override {
      begun_ = true;
      if (status_.ok()) status_ = whole_->add(part);
    }
    void OnEnd(const grpc::Status& status) override {
      if (!status.ok() && !begun_ && try_.Failed(status)) return;
      std::move(whole_->finish)(status.ok() ? status_ : FromGrpc(status, this->context()));
    }

    const common::ReplicasClient::Try try_;
    const std::shared_ptr<Whole<Part>> whole_;
    bool begun_ = false;  // what came would come again
    absl::Status status_;
  };

  const std::shared_ptr<common::ReplicasClient> replicas_;
  const absl::Duration timeout_;
  mutable absl::Mutex mutex_;
  common::RpcMetadata metadata_ ABSL_GUARDED_BY(mutex_);
};

OffsetClient::OffsetClient(common::RpcClients& clients, const Channels& replicas, common::Executor& timers, OffsetClientOptions options)
    : options_(options), timers_(timers), calls_(std::make_shared<Calls>(clients, replicas, timers, options.call_timeout)) {}

OffsetClient::~OffsetClient() { calls_->Close(); }

// --- Progress.

void OffsetClient::Introduce(index::ShardLog shard, Term term) {
  v1::ClaimRequest request;
  SetClaimant(request, std::move(shard), term, options_.address);
  request.mutable_format()->clear_drains();  // They could outgrow a header.
  calls_->Introduce(request);
}

void OffsetClient::Claim(index::ShardLog shard, Term term, index::Done<std::vector<QueueProgress>> done) {
  AskForProgress(std::move(shard), term, /*only_reads=*/false, std::move(done));
}

void OffsetClient::ReadAll(index::ShardLog shard, Term term, index::Done<std::vector<QueueProgress>> done) {
  AskForProgress(std::move(shard), term, /*only_reads=*/true, std::move(done));
}

void OffsetClient::AskForProgress(index::ShardLog shard, Term term, bool only_reads, index::Done<std::vector<QueueProgress>> done) {
  v1::ClaimRequest request;
  request.set_only_reads(only_reads);
  SetClaimant(request, std::move(shard), term, options_.address);
  auto all = std::make_shared<std::vector<QueueProgress>>();
  const int64_t timeouts = claim_timeouts_;
  calls_->Parts<v1::ClaimRequest, v1::ClaimResponse>(
      "Claim", std::move(request), [all](const v1::ClaimResponse& part) { return AddProgress(part, *all); },
      [this, timeouts, all, done = std::move(done)](absl::Status status) mutable {
        // Or a shard with millions of queues would begin again for ever.
        if (absl::IsDeadlineExceeded(status)) claim_timeouts_ = std::min(2 * timeouts, kMostTimeoutsOfClaim);
        if (!status.ok()) return std::move(done)(std::move(status));
        claim_timeouts_ = 1;
        std::move(done)(std::move(*all));
      },
      Calls::Patience::kNone, timeouts);
}

void OffsetClient::ReadGroup(index::ShardLog shard, Term term, std::string group, index::Done<std::vector<QueueProgress>> done) {
  v1::ReadGroupProgressRequest request;
  SetClaimant(*request.mutable_claim(), std::move(shard), term, options_.address);
  request.set_group(std::move(group));
  auto all = std::make_shared<std::vector<QueueProgress>>();
  calls_->Parts<v1::ReadGroupProgressRequest, v1::ClaimResponse>(
      "ReadGroupProgress", request, [all](const v1::ClaimResponse& part) { return AddProgress(part, *all); },
      [all, done = std::move(done)](absl::Status status) mutable {
        if (!status.ok()) return std::move(done)(std::move(status));
        std::move(done)(std::move(*all));
      },
      Calls::Patience::kNone);  // the claim brings it otherwise
}

void OffsetClient::Write(index::ShardLog shard, Term term, std::vector<QueueProgress> entries, index::DoneStatus done) {
  v1::WriteProgressRequest request;
  SetClaimant(request, std::move(shard), term, options_.address);
  for (const QueueProgress& entry : entries) request.add_progress(index::Encode(entry));
  calls_->Unary<v1::WriteProgressRequest, v1::WriteProgressResponse>(
      "WriteProgress", std::move(request),
      [done = std::move(done)](absl::StatusOr<v1::WriteProgressResponse> response) mutable {
        std::move(done)(response.status());
      },
      Calls::Patience::kNone);  // the shard's own log has it otherwise
}

void OffsetClient::Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) {
  v1::RenewClaimRequest request;
  SetClaimant(request, std::move(shard), term, options_.address);
  request.set_leadership(seen.leadership);
  request.set_position(seen.position);
  request.mutable_shards()->Assign(seen.shards.begin(), seen.shards.end());
  request.set_is_reminded(seen.is_reminded);
  request.mutable_deletions()->Assign(seen.deletions.begin(), seen.deletions.end());
  calls_->Unary<v1::RenewClaimRequest, v1::RenewClaimResponse>(
      "RenewClaim", request,
      [done = std::move(done)](absl::StatusOr<v1::RenewClaimResponse> response) mutable {
        if (!response.ok()) return std::move(done)(response.status());
        index::StoreMark mark{
            .leadership = response->leadership(), .position = response->position(), .shards = {response->shards().begin(), response->shards().end()},
            .term = {response->term()}, .drains = FromProto(response->drains())};
        ParseHistory(response->history(), mark.history);
        std::move(done)(std::move(mark));
      },
      Calls::Patience::kNone);  // repeated anyway
}

void OffsetClient::HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, index::Done<bool> done) {
  v1::HasCaughtUpRequest request;
  request.set_shard(std::move(shard));
  request.set_topic_id(topic_id);
  request.set_group(std::move(group));
  request.set_instance(std::move(instance));
  calls_->Unary<v1::HasCaughtUpRequest, v1::HasCaughtUpResponse>(
      "HasCaughtUp", request,
      [done = std::move(done)](absl::StatusOr<v1::HasCaughtUpResponse> response) mutable {
        if (!response.ok()) return std::move(done)(response.status());
        std::move(done)(response->caught_up());
      },
      Calls::Patience::kNone);  // asked again and again
}

// --- Definitions.

// Finds out what the service lacks, and sends that alone: as a rule it lacks nothing.
class OffsetClient::Reminder : public std::enable_shared_from_this<Reminder> {
 public:
  Reminder(std::shared_ptr<Calls> calls, index::Definitions known, index::DoneStatus done)
      : calls_(std::move(calls)), known_(std::move(known)), done_(std::move(done)) {}

  void RemoveWhatIsThere(const std::vector<TopicDefinition>& topics) {
    absl::flat_hash_map<std::string_view, const TopicDefinition*> there;
    for (const TopicDefinition& topic : topics) there[topic.name] = &topic;
    std::erase_if(known_.topics, [&](const TopicDefinition& topic) {
      const auto found = there.find(topic.name);
      return found != there.end() && found->second->topic_id == topic.topic_id && found->second->version >= topic.version;
    });
  }
  void RemoveWhatIsThere(const std::vector<GroupDefinition>& groups) {
    absl::flat_hash_map<std::string_view, const GroupDefinition*> there;
    for (const GroupDefinition& group : groups) there[group.name] = &group;
    std::erase_if(known_.groups, [&](const GroupDefinition& group) {
      const auto found = there.find(group.name);
      return found != there.end() && found->second->version >= group.version && found->second->created == group.created;
    });
  }

  // Some at a time: a request has a size.
  void SendNext() {
    v1::TakeBackDefinitionsRequest request;
    for (; !known_.topics.empty() && request.topics_size() < kAtOnce; known_.topics.pop_back()) request.add_topics(index::Encode(known_.topics.back()));
    for (; !known_.groups.empty() && request.groups_size() < kAtOnce; known_.groups.pop_back()) request.add_groups(index::Encode(known_.groups.back()));
    std::reverse(request.mutable_groups()->begin(), request.mutable_groups()->end());  // the order of two with one name counts
    if (request.topics_size() == 0 && request.groups_size() == 0) return Finish(absl::OkStatus());
    calls_->Unary<v1::TakeBackDefinitionsRequest, v1::TakeBackDefinitionsResponse>(
        "TakeBackDefinitions", request, [self = shared_from_this()](const absl::StatusOr<v1::TakeBackDefinitionsResponse>& response) {
          if (!response.ok()) return self->Finish(response.status());
          self->SendNext();
        });
  }
  void Finish(absl::Status result) { std::move(done_)(std::move(result)); }

 private:
  static constexpr int kAtOnce = 500;
  const std::shared_ptr<Calls> calls_;
  index::Definitions known_;
  index::DoneStatus done_;
};

void OffsetClient::Remind(index::Definitions known, index::DoneStatus done) {
  const auto reminder = std::make_shared<Reminder>(calls_, std::move(known), std::move(done));
  ListTopics([this, reminder](const absl::StatusOr<std::vector<TopicDefinition>>& topics) {
    if (!topics.ok()) return reminder->Finish(topics.status());
    reminder->RemoveWhatIsThere(*topics);
    ListGroups([reminder](const absl::StatusOr<std::vector<GroupDefinition>>& groups) {
      if (!groups.ok()) return reminder->Finish(groups.status());
      reminder->RemoveWhatIsThere(*groups);
      reminder->SendNext();
    });
  });
}

namespace {

// Callbacks for the answers.
template <class Response>
auto TopicInto(index::Done<TopicDefinition> done) {
  return [done = std::move(done)](absl::StatusOr<Response> response) mutable {
    if (!response.ok()) return std::move(done)(response.status());
    std::move(done)(NotOurs(index::DecodeTopic(response->topic())));
  };
}
template <class Response>
auto GroupInto(index::Done<GroupDefinition> done) {
  return [done = std::move(done)](absl::StatusOr<Response> response) mutable {
    if (!response.ok()) return std::move(done)(response.status());
    std::move(done)(NotOurs(index::DecodeGroup(response->group())));
  };
}
template <class Response>
auto StatusInto(index::DoneStatus done) {
  return [done = std::move(done)](absl::StatusOr<Response> response) mutable { std::move(done)(response.status()); };
}

template <class Request>
Request Named(std::string name) {
  Request request;
  request.set_name(std::move(name));
  return request;
}
template <class Request>
Request WithTopic(const TopicDefinition& topic) {
  Request request;
  request.set_topic(index::Encode(topic));
  return request;
}
template <class Request>
Request WithGroup(const GroupDefinition& group) {
  Request request;
  request.set_group(index::Encode(group));
  return request;
}

}  // namespace

void OffsetClient::EnsureTopic(TopicDefinition topic, index::Done<TopicDefinition> done) {
  calls_->Unary<v1::EnsureTopicRequest, v1::EnsureTopicResponse>(
      "EnsureTopic", WithTopic<v1::EnsureTopicRequest>(topic), TopicInto<v1::EnsureTopicResponse>(std::move(done)));
}
void OffsetClient::AutoCreateTopic(TopicDefinition topic, index::Done<TopicDefinition> done) {
  auto request = WithTopic<v1::EnsureTopicRequest>(topic);
  request.set_automatic(true);
  calls_->Unary<v1::EnsureTopicRequest, v1::EnsureTopicResponse>("EnsureTopic", std::move(request), TopicInto<v1::EnsureTopicResponse>(std::move(done)));
}
void OffsetClient::UpdateTopic(TopicDefinition topic, index::Done<TopicDefinition> done) {
  auto tell = [hear = options_.on_topic_updated, done = std::move(done)](absl::StatusOr<TopicDefinition> updated) mutable {
    if (updated.ok() && hear != nullptr) hear(*updated);
    std::move(done)(std::move(updated));
  };
  calls_->Unary<v1::UpdateTopicRequest, v1::UpdateTopicResponse>(
      "UpdateTopic", WithTopic<v1::UpdateTopicRequest>(topic), TopicInto<v1::UpdateTopicResponse>(std::move(tell)));
}
void OffsetClient::ReportHolder(index::HolderReport report, index::Done<TopicDefinition> done) {
  v1::ReportHolderRequest request;
  request.set_shard(std::move(report.shard));
  request.set_topic_id(report.topic_id);
  request.set_what(static_cast<v1::ReportHolderRequest::What>(report.what));  // same numbers
  for (const int64_t end : report.ends) request.add_ends(end);
  request.set_version(report.version);
  calls_->Unary<v1::ReportHolderRequest, v1::ReportHolderResponse>("ReportHolder", request, TopicInto<v1::ReportHolderResponse>(std::move(done)));
}
void OffsetClient::DrainShard(std::string shard, bool drain, index::DoneStatus done) {
  v1::DrainShardRequest request;
  request.set_shard(std::move(shard));
  request.set_drain(drain);
  calls_->Unary<v1::DrainShardRequest, v1::DrainShardResponse>("DrainShard", request, StatusInto<v1::DrainShardResponse>(std::move(done)));
}
void OffsetClient::DeleteTopic(std::string name, index::DoneStatus done) {
  calls_->Unary<v1::DeleteTopicRequest, v1::DeleteTopicResponse>(
      "DeleteTopic", Named<v1::DeleteTopicRequest>(std::move(name)), StatusInto<v1::DeleteTopicResponse>(std::move(done)));
}
void OffsetClient::GetTopic(std::string name, index::Done<TopicDefinition> done) {
  calls_->Unary<v1::GetTopicRequest, v1::GetTopicResponse>(
      "GetTopic", Named<v1::GetTopicRequest>(std::move(name)), TopicInto<v1::GetTopicResponse>(std::move(done)));
}
void OffsetClient::ListTopics(index::Done<std::vector<TopicDefinition>> done) {
  auto all = std::make_shared<std::vector<TopicDefinition>>();
  calls_->Parts<v1::ListTopicsRequest, v1::ListTopicsResponse>(
      "ListTopics", {},
      [all](const v1::ListTopicsResponse& part) { return AddDecoded(part.topics(), index::DecodeTopic, *all); },
      [all, done = std::move(done)](absl::Status status) mutable {
        if (!status.ok()) return std::move(done)(std::move(status));
        std::move(done)(std::move(*all));
      });
}

void OffsetClient::EnsureGroup(GroupDefinition group, index::Done<GroupDefinition> done) {
  calls_->Unary<v1::EnsureGroupRequest, v1::EnsureGroupResponse>(
      "EnsureGroup", WithGroup<v1::EnsureGroupRequest>(group), GroupInto<v1::EnsureGroupResponse>(std::move(done)));
}
void OffsetClient::AutoCreateGroup(GroupDefinition group, index::Done<GroupDefinition> done) {
  auto request = WithGroup<v1::EnsureGroupRequest>(group);
  request.set_automatic(true);
  calls_->Unary<v1::EnsureGroupRequest, v1::EnsureGroupResponse>("EnsureGroup", std::move(request), GroupInto<v1::EnsureGroupResponse>(std::move(done)));
}
void OffsetClient::UpdateGroup(GroupDefinition group, index::Done<GroupDefinition> done) {
  calls_->Unary<v1::UpdateGroupRequest, v1::UpdateGroupResponse>(
      "UpdateGroup", WithGroup<v1::UpdateGroupRequest>(group), GroupInto<v1::UpdateGroupResponse>(std::move(done)));
}
void OffsetClient::DeleteGroup(std::string name, index::DoneStatus done) {
  calls_->Unary<v1::DeleteGroupRequest, v1::DeleteGroupResponse>(
      "DeleteGroup", Named<v1::DeleteGroupRequest>(std::move(name)), StatusInto<v1::DeleteGroupResponse>(std::move(done)));
}
void OffsetClient::GetGroup(std::string name, index::Done<GroupDefinition> done) {
  calls_->Unary<v1::GetGroupRequest, v1::GetGroupResponse>(
      "GetGroup", Named<v1::GetGroupRequest>(std::move(name)), GroupInto<v1::GetGroupResponse>(std::move(done)));
}
void OffsetClient::ListGroups(index::Done<std::vector<GroupDefinition>> done) {
  auto all = std::make_shared<std::vector<GroupDefinition>>();
  calls_->Parts<v1::ListGroupsRequest, v1::ListGroupsResponse>(
      "ListGroups", {},
      [all](const v1::ListGroupsResponse& part) { return AddDecoded(part.groups(), index::DecodeGroup, *all); },
      [all, done = std::move(done)](absl::Status status) mutable {
        if (!status.ok()) return std::move(done)(std::move(status));
        std::move(done)(std::move(*all));
      });
}

void OffsetClient::ListDeleted(index::Done<std::vector<index::DeletedRow>> done) {
  calls_->Unary<v1::ListDeletedRequest, v1::ListDeletedResponse>("ListDeleted", {}, [done = std::move(done)](absl::StatusOr<v1::ListDeletedResponse> response) mutable {
    if (!response.ok()) return std::move(done)(response.status());
    std::move(done)(FromProto(*response));
  });
}
void OffsetClient::Undelete(index::Undeletion undeletion, index::DoneStatus done) {
  v1::UndeleteRequest request;
  *request.mutable_what() = ToProto(undeletion.what);
  request.set_new_name(std::move(undeletion.as));
  request.set_replaces(undeletion.replaces);
  calls_->Unary<v1::UndeleteRequest, v1::UndeleteResponse>("Undelete", request, StatusInto<v1::UndeleteResponse>(std::move(done)));
}
void OffsetClient::Purge(index::DeletedRef what, index::DoneStatus done) {
  calls_->Unary<v1::DeletedRef, v1::PurgeResponse>("Purge", ToProto(what), StatusInto<v1::PurgeResponse>(std::move(done)));
}

// --- Subscriptions, and the format version.

void OffsetClient::PutSubscription(index::SubscriptionDefinition wanted, index::Done<index::SubscriptionDefinition> done) {
  v1::PutSubscriptionRequest request;
  request.set_subscription(index::Encode(wanted));
  calls_->Unary<v1::PutSubscriptionRequest, v1::PutSubscriptionResponse>(
      "PutSubscription", request, [done = std::move(done)](absl::StatusOr<v1::PutSubscriptionResponse> response) mutable {
        if (!response.ok()) return std::move(done)(response.status());
        std::move(done)(NotOurs(index::DecodeSubscription(response->subscription())));
      });
}

void OffsetClient::ListSubscriptions(index::SubscriptionPage page, index::Done<std::vector<index::SubscriptionDefinition>> done) {
  v1::ListSubscriptionsRequest request;
  request.set_after_group(page.after.group);
  request.set_after_topic_id(page.after.topic_id);
  request.set_only_its_group(page.only_its_group);
  calls_->Unary<v1::ListSubscriptionsRequest, v1::ListSubscriptionsResponse>(
      "ListSubscriptions", request, [done = std::move(done)](absl::StatusOr<v1::ListSubscriptionsResponse> response) mutable {
        if (!response.ok()) return std::move(done)(response.status());
        std::vector<index::SubscriptionDefinition> all;
        for (const std::string& bytes : response->subscriptions()) {
          absl::StatusOr<index::SubscriptionDefinition> one = NotOurs(index::DecodeSubscription(bytes));
          if (!one.ok()) return std::move(done)(one.status());
          all.push_back(*std::move(one));
        }
        std::move(done)(std::move(all));
      });
}

void OffsetClient::AcceptLoss(std::string log, index::DoneStatus done) {
  v1::AcceptLossRequest request;
  request.set_log(std::move(log));
  calls_->Unary<v1::AcceptLossRequest, v1::AcceptLossResponse>("AcceptLoss", request, StatusInto<v1::AcceptLossResponse>(std::move(done)));
}

void OffsetClient::RaiseFormat(uint32_t version, index::DoneStatus done) {
  v1::RaiseFormatRequest request;
  request.set_version(version);
  calls_->Unary<v1::RaiseFormatRequest, v1::RaiseFormatResponse>("RaiseFormat", request, StatusInto<v1::RaiseFormatResponse>(std::move(done)));
}

// --- Watches.

// One stream after the other: each begins with everything since the same version. One that was seen later says nothing, because the service may have been
// restored in between.
class OffsetClient::RemoteWatch : public std::enable_shared_from_this<OffsetClient::RemoteWatch> {
 public:
  RemoteWatch(std::shared_ptr<Calls> calls, common::Executor& timers, OffsetClientOptions options, uint64_t since_version,
              absl::AnyInvocable<void(DefinitionEvent)> on_event)
      : calls_(std::move(calls)),
        timers_(timers),
        options_(options),
        backoff_(options.min_backoff),
        version_(since_version),
        on_event_(std::move(on_event)) {}

  void Open();
  // Waits for an event under way; none comes afterwards.
  void Close() {
    absl::MutexLock events(&event_mutex_);
    absl::MutexLock lock(&mutex_);
    closed_ = true;
    if (stream_ != nullptr) stream_->Cancel();
  }

  class Handle : public DefinitionStore::Watch {
   public:
    explicit Handle(std::shared_ptr<RemoteWatch> watch) : watch_(std::move(watch)) {}
    ~Handle() override { watch_->Close(); }

   private:
    const std::shared_ptr<RemoteWatch> watch_;
  };

 private:
  class Stream;

  void OnConnected() {
    absl::MutexLock lock(&mutex_);
    backoff_ = options_.min_backoff;
  }
  void OnEvent(DefinitionEvent event) {
    absl::MutexLock events(&event_mutex_);
    {
      absl::MutexLock lock(&mutex_);
      if (closed_) return;
    }
    on_event_(std::move(event));
  }
  void OnEnd() {
    absl::Duration pause;
    {
      absl::MutexLock lock(&mutex_);
      stream_ = nullptr;
      if (closed_) return;
      pause = backoff_;
      backoff_ = std::min(2 * backoff_, options_.max_backoff);
    }
    timers_.After(pause, [weak = weak_from_this()] {
      if (const std::shared_ptr<RemoteWatch> watch = weak.lock()) watch->Open();
    });
  }

  const std::shared_ptr<Calls> calls_;
  common::Executor& timers_;
  const OffsetClientOptions options_;
  absl::Mutex event_mutex_;  // held while on_event_ runs; taken before mutex_
  absl::Mutex mutex_ ABSL_ACQUIRED_AFTER(event_mutex_);
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::shared_ptr<common::ClientStreamCall> stream_ ABSL_GUARDED_BY(mutex_);  // the one that is open
  absl::Duration backoff_ ABSL_GUARDED_BY(mutex_);
  const uint64_t version_;
  size_t tries_ = 0;  // Only one stream is opened at a time.
  absl::AnyInvocable<void(DefinitionEvent)> on_event_ ABSL_GUARDED_BY(event_mutex_);
};

class OffsetClient::RemoteWatch::Stream final : public common::ClientStream<v1::WatchDefinitionsRequest, v1::WatchDefinitionsResponse> {
 public:
  explicit Stream(std::shared_ptr<RemoteWatch> watch) : ClientStream(*watch->calls_->ForWatch(watch->tries_++), "WatchDefinitions"), watch_(std::move(watch)) {}

 private:
  void OnHeaders() override { watch_->OnConnected(); }
  void OnMessage(v1::WatchDefinitionsResponse& message) override {
    // One that this version does not know is passed over: its author will not depend on us.
    if (absl::StatusOr<DefinitionEvent> event = FromProto(message); event.ok()) watch_->OnEvent(*std::move(event));
  }
  void OnEnd(const grpc::Status&) override { watch_->OnEnd(); }

  const std::shared_ptr<RemoteWatch> watch_;
};

void OffsetClient::RemoteWatch::Open() {
  auto stream = std::make_shared<Stream>(shared_from_this());
  for (const auto& [key, value] : calls_->Metadata()) stream->context().AddMetadata(key, value);
  v1::WatchDefinitionsRequest request;
  {
    absl::MutexLock lock(&mutex_);
    if (closed_) return;
    request.set_since_version(version_);
    stream_ = stream;
  }
  stream->WriteLast(request);
  stream->Start();
}

std::unique_ptr<index::DefinitionStore::Watch> OffsetClient::WatchDefinitions(
    uint64_t since_version, absl::AnyInvocable<void(DefinitionEvent)> on_event) {
  auto watch = std::make_shared<RemoteWatch>(calls_, timers_, options_, since_version, std::move(on_event));
  watch->Open();
  return std::make_unique<RemoteWatch::Handle>(std::move(watch));
}

}  // namespace fulmar::offset
