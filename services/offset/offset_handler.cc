#include "services/offset/offset_handler.h"

#include <deque>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "services/common/encoding/history_bytes.h"
#include "services/offset/offset_convert.h"

namespace fulmar::offset {
namespace {

using index::GroupDefinition;
using index::QueueProgress;
using index::TopicDefinition;

// Far below what any receiver takes as one message.
constexpr size_t kPartBytes = 256 << 10;
// A watcher that reads nothing is dropped: it comes back and is told again.
constexpr size_t kMaxWaitingEvents = 1 << 20;

// Bad bytes are the caller's fault here, not damage of ours.
absl::Status BadRequest(const absl::Status& status) { return absl::InvalidArgumentError(status.message()); }

// Answers a call with the parts of one result. Lives until the call is done, which is after Send().
template <class Response>
class PartsReply final : public common::ServerWriter<Response> {
 public:
  using common::ServerWriter<Response>::ServerWriter;

  // Once. `add` puts one encoded object into a part.
  template <class Objects, class Add>
  void Send(absl::StatusOr<Objects> objects, Add add) {
    if (!objects.ok()) return this->Finish(ToGrpc(objects.status(), this->context()));
    size_t bytes = 0;  // of the last part
    for (const auto& object : *objects) {
      if (parts_.empty() || bytes >= kPartBytes) {
        parts_.emplace_back();
        bytes = 0;
      }
      std::string encoded = index::Encode(object);
      bytes += encoded.size();
      add(parts_.back(), std::move(encoded));
    }
    Next();
  }

  void OnWriteDone(bool ok) override {
    if (!ok) return this->Finish(grpc::Status::CANCELLED);
    parts_.pop_front();
    Next();
  }
  void OnDone() override { delete this; }

 private:
  void Next() {
    if (parts_.empty()) return this->Finish(grpc::Status::OK);
    this->StartWrite(parts_.front());
  }

  std::deque<Response> parts_;
};

void SendProgress(PartsReply<v1::ClaimResponse>& reply, absl::StatusOr<std::vector<QueueProgress>> progress) {
  const size_t total = progress.ok() ? progress->size() : 0;
  reply.Send(std::move(progress), [total](v1::ClaimResponse& part, std::string bytes) {
    part.set_total(total);
    part.add_progress(std::move(bytes));
  });
}

// One watcher. Ends when its call is cancelled, which is also how a broken connection and the server's end look.
class WatchReply final : public common::ServerWriter<v1::WatchDefinitionsResponse> {
 public:
  WatchReply(common::ServerCall& call, index::DefinitionStore& definitions, uint64_t since_version, common::OpenCalls& open)
      : ServerWriter(call), open_(open) {
    open_.Add(call);
    StartSendInitialMetadata();  // tells the watcher that it is connected, also when there is nothing yet
    watch_ = definitions.WatchDefinitions(since_version, [this](const index::DefinitionEvent& event) { Push(event); });
  }

  void OnWriteDone(bool ok) override {
    if (!ok) return;  // OnCancel follows
    {
      absl::MutexLock lock(&mutex_);
      waiting_.pop_front();
      if (waiting_.empty()) return;
    }
    WriteFront();
  }
  void OnCancel() override {
    watch_.reset();  // no Push from here on
    Finish(grpc::Status::CANCELLED);
  }
  void OnDone() override {
    open_.Remove(this->call());
    delete this;
  }

 private:
  void Push(const index::DefinitionEvent& event) {
    {
      absl::MutexLock lock(&mutex_);
      if (waiting_.size() >= kMaxWaitingEvents) return Cancel();
      waiting_.push_back(ToProto(event));
      if (waiting_.size() > 1) return;  // a write is under way
    }
    WriteFront();
  }
  void WriteFront() {
    const v1::WatchDefinitionsResponse* front;
    {
      absl::MutexLock lock(&mutex_);
      front = &waiting_.front();
    }
    StartWrite(*front);
  }

  common::OpenCalls& open_;
  std::unique_ptr<index::DefinitionStore::Watch> watch_;
  absl::Mutex mutex_;
  std::deque<v1::WatchDefinitionsResponse> waiting_ ABSL_GUARDED_BY(mutex_);  // the front is being written
};

// Who claims, writes or renews.
template <class Request>
index::ShardLog LogOf(const Request& request) {
  index::ShardLog log(request.shard(), request.log(), request.address());
  log.format_version = request.format().version();
  log.newest_format_version = request.format().newest();
  log.is_empty = request.format().is_empty();
  log.leadership = request.format().leadership();
  log.position = {request.format().position()};
  ParseHistory(request.format().history(), log.history);
  log.of_store = index::DecodeSighting(request.format().sighting()).value_or(index::Sighting());
  log.drains = FromProto(request.format().drains());
  return log;
}

// Callbacks that end a call.
auto FinishWith(common::UnaryCall* call) {
  return [call](const absl::Status& status) { call->Finish(ToGrpc(status, call->context())); };
}
template <class Response>
auto FinishWithTopic(common::UnaryCall* call, Response* response) {
  return [call, response](const absl::StatusOr<TopicDefinition>& topic) {
    if (topic.ok()) response->set_topic(index::Encode(*topic));
    call->Finish(ToGrpc(topic.status(), call->context()));
  };
}
template <class Response>
auto FinishWithGroup(common::UnaryCall* call, Response* response) {
  return [call, response](const absl::StatusOr<GroupDefinition>& group) {
    if (group.ok()) response->set_group(index::Encode(*group));
    call->Finish(ToGrpc(group.status(), call->context()));
  };
}

}  // namespace

template <auto kMethod, class Call, class... Messages>
void OffsetHandler::RunChecked(Call* call, Messages... messages) {
  const std::string_view header = call->context().Header(kShardHeader);
  if (header.empty()) return (this->*kMethod)(call, messages...);
  std::string bytes;
  v1::ClaimRequest caller;
  if (!absl::Base64Unescape(header, &bytes) || !caller.ParseFromString(bytes))
    return call->Finish({grpc::StatusCode::INVALID_ARGUMENT, absl::StrCat("the metadata '", kShardHeader, "' must be a ClaimRequest in base64")});
  core_.CheckCaller(LogOf(caller), Term{caller.term()}, [=, this](const absl::Status& status) {
    if (!status.ok()) return call->Finish(ToGrpc(status, call->context()));
    if constexpr (std::is_same_v<Call, common::UnaryCall>) {
      (this->*kMethod)(call, messages...);
    } else {
      call->loop().Post([=, this] { call->is_closed() ? call->Finish(grpc::Status::CANCELLED) : (this->*kMethod)(call, messages...); });
    }
  });
}

template <auto kMethod>
void OffsetHandler::AddChecked(const std::string& name) {
  [&]<class Call, class... Messages>(void (OffsetHandler::*)(Call*, Messages...)) {
    constexpr auto kChecked = &OffsetHandler::RunChecked<kMethod, Call, Messages...>;
    if constexpr (std::is_same_v<Call, common::UnaryCall>) AddUnary(name, kChecked);
    else AddServerStream(name, kChecked);
  }(kMethod);
}

OffsetHandler::OffsetHandler(OffsetCore& core) : RpcService("fulmar.offset.v1.OffsetService"), core_(core) {
  AddServerStream("Claim", &OffsetHandler::Claim);
  AddServerStream("ReadGroupProgress", &OffsetHandler::ReadGroupProgress);
  AddUnary("WriteProgress", &OffsetHandler::WriteProgress);
  AddUnary("RenewClaim", &OffsetHandler::RenewClaim);
  AddChecked<&OffsetHandler::HasCaughtUp>("HasCaughtUp");
  AddChecked<&OffsetHandler::EnsureTopic>("EnsureTopic");
  AddChecked<&OffsetHandler::UpdateTopic>("UpdateTopic");
  AddChecked<&OffsetHandler::ReportHolder>("ReportHolder");
  AddChecked<&OffsetHandler::DrainShard>("DrainShard");
  AddChecked<&OffsetHandler::DeleteTopic>("DeleteTopic");
  AddChecked<&OffsetHandler::GetTopic>("GetTopic");
  AddChecked<&OffsetHandler::ListTopics>("ListTopics");
  AddChecked<&OffsetHandler::EnsureGroup>("EnsureGroup");
  AddChecked<&OffsetHandler::UpdateGroup>("UpdateGroup");
  AddChecked<&OffsetHandler::DeleteGroup>("DeleteGroup");
  AddChecked<&OffsetHandler::GetGroup>("GetGroup");
  AddChecked<&OffsetHandler::ListGroups>("ListGroups");
  AddChecked<&OffsetHandler::TakeBackDefinitions>("TakeBackDefinitions");
  AddChecked<&OffsetHandler::ListDeleted>("ListDeleted");
  AddChecked<&OffsetHandler::Undelete>("Undelete");
  AddChecked<&OffsetHandler::Purge>("Purge");
  AddUnary("AcceptLoss", &OffsetHandler::AcceptLoss);  // This ends a refusal, also if the operator asks the refused broker.
  AddChecked<&OffsetHandler::PutSubscription>("PutSubscription");
  AddChecked<&OffsetHandler::ListSubscriptions>("ListSubscriptions");
  AddChecked<&OffsetHandler::RaiseFormat>("RaiseFormat");
  AddChecked<&OffsetHandler::WatchDefinitions>("WatchDefinitions");
  core.WatchOnlyAtLeader([watches = watches_] { watches->CancelOpen(); });
}

// --- Progress.

void OffsetHandler::Claim(common::ServerCall* call, const v1::ClaimRequest* request) {
  auto* reply = new PartsReply<v1::ClaimResponse>(*call);
  const auto send = [reply](absl::StatusOr<std::vector<QueueProgress>> progress) { SendProgress(*reply, std::move(progress)); };
  if (request->only_reads()) return core_.ReadAll(LogOf(*request), Term{request->term()}, send);
  core_.Claim(LogOf(*request), Term{request->term()}, send);
}

void OffsetHandler::ReadGroupProgress(common::ServerCall* call, const v1::ReadGroupProgressRequest* request) {
  auto* reply = new PartsReply<v1::ClaimResponse>(*call);
  core_.ReadGroup(LogOf(request->claim()), Term{request->claim().term()}, request->group(),
                      [reply](absl::StatusOr<std::vector<QueueProgress>> progress) { SendProgress(*reply, std::move(progress)); });
}

void OffsetHandler::WriteProgress(common::UnaryCall* call, const v1::WriteProgressRequest* request, v1::WriteProgressResponse*) {
  const auto finish = FinishWith(call);
  std::vector<QueueProgress> entries;
  entries.reserve(static_cast<size_t>(request->progress_size()));
  for (const std::string& bytes : request->progress()) {
    absl::StatusOr<QueueProgress> entry = index::DecodeProgress(bytes);
    if (!entry.ok()) {
      return finish(BadRequest(entry.status()));
    }
    entries.push_back(*std::move(entry));
  }
  core_.Write(LogOf(*request), Term{request->term()}, std::move(entries), finish);
}

void OffsetHandler::RenewClaim(common::UnaryCall* call, const v1::RenewClaimRequest* request, v1::RenewClaimResponse* response) {
  core_.Renew(LogOf(*request), Term{request->term()},
                  {.leadership = request->leadership(),
                   .position = request->position(),
                   .shards = {request->shards().begin(), request->shards().end()},
                   .is_reminded = request->is_reminded(),
                   .deletions = {request->deletions().begin(), request->deletions().end()}},
                  [call, response](const absl::StatusOr<index::StoreMark>& mark) {
                    if (mark.ok()) {
                      response->set_leadership(mark->leadership);
                      response->set_position(mark->position);
                      response->set_term(mark->term.value);
                      response->set_history(EncodeHistory(mark->history));
                      response->mutable_shards()->Assign(mark->shards.begin(), mark->shards.end());
                      *response->mutable_drains() = ToProto(mark->drains);
                    }
                    call->Finish(ToGrpc(mark.status(), call->context()));
                  });
}

void OffsetHandler::HasCaughtUp(common::UnaryCall* call, const v1::HasCaughtUpRequest* request, v1::HasCaughtUpResponse* response) {
  core_.HasCaughtUp(request->shard(), request->topic_id(), request->group(), request->instance(), [call, response](const absl::StatusOr<bool>& caught_up) {
    response->set_caught_up(caught_up.value_or(false));
    call->Finish(ToGrpc(caught_up.status(), call->context()));
  });
}

// --- Topics.

void OffsetHandler::EnsureTopic(common::UnaryCall* call, const v1::EnsureTopicRequest* request, v1::EnsureTopicResponse* response) {
  absl::StatusOr<TopicDefinition> topic = index::DecodeTopic(request->topic());
  if (!topic.ok()) return FinishWith(call)(BadRequest(topic.status()));
  if (request->automatic()) return core_.AutoCreateTopic(*std::move(topic), FinishWithTopic(call, response));
  core_.EnsureTopic(*std::move(topic), FinishWithTopic(call, response));
}

void OffsetHandler::UpdateTopic(common::UnaryCall* call, const v1::UpdateTopicRequest* request, v1::UpdateTopicResponse* response) {
  absl::StatusOr<TopicDefinition> topic = index::DecodeTopic(request->topic());
  if (topic.ok()) {
    core_.UpdateTopic(*std::move(topic), FinishWithTopic(call, response));
  } else {
    FinishWith(call)(BadRequest(topic.status()));
  }
}

void OffsetHandler::ReportHolder(common::UnaryCall* call, const v1::ReportHolderRequest* request, v1::ReportHolderResponse* response) {
  using What = index::HolderReport::What;
  if (request->what() < v1::ReportHolderRequest::WHAT_HOLDS || request->what() > v1::ReportHolderRequest::WHAT_HAS_ORDERED_LISTENERS) {
    return FinishWith(call)(absl::InvalidArgumentError(absl::StrCat("a report of kind ", static_cast<int>(request->what()))));
  }
  core_.ReportHolder({.shard = request->shard(),
                             .topic_id = request->topic_id(),
                             .what = static_cast<What>(request->what()),  // same numbers
                             .ends = {request->ends().begin(), request->ends().end()},
                             .version = request->version()},
                            FinishWithTopic(call, response));
}

void OffsetHandler::DrainShard(common::UnaryCall* call, const v1::DrainShardRequest* request, v1::DrainShardResponse*) {
  core_.DrainShard(request->shard(), request->drain(), FinishWith(call));
}

void OffsetHandler::DeleteTopic(common::UnaryCall* call, const v1::DeleteTopicRequest* request, v1::DeleteTopicResponse*) {
  core_.DeleteTopic(request->name(), FinishWith(call));
}

void OffsetHandler::GetTopic(common::UnaryCall* call, const v1::GetTopicRequest* request, v1::GetTopicResponse* response) {
  core_.GetTopic(request->name(), FinishWithTopic(call, response));
}

void OffsetHandler::ListTopics(common::ServerCall* call, const v1::ListTopicsRequest*) {
  auto* reply = new PartsReply<v1::ListTopicsResponse>(*call);
  core_.ListTopics([reply](absl::StatusOr<std::vector<TopicDefinition>> topics) {
    reply->Send(std::move(topics), [](v1::ListTopicsResponse& part, std::string bytes) { part.add_topics(std::move(bytes)); });
  });
}

// --- Groups.

void OffsetHandler::EnsureGroup(common::UnaryCall* call, const v1::EnsureGroupRequest* request, v1::EnsureGroupResponse* response) {
  absl::StatusOr<GroupDefinition> group = index::DecodeGroup(request->group());
  if (group.ok()) {
    if (request->automatic()) core_.AutoCreateGroup(*std::move(group), FinishWithGroup(call, response));
    else core_.EnsureGroup(*std::move(group), FinishWithGroup(call, response));
  } else {
    FinishWith(call)(BadRequest(group.status()));
  }
}

void OffsetHandler::UpdateGroup(common::UnaryCall* call, const v1::UpdateGroupRequest* request, v1::UpdateGroupResponse* response) {
  absl::StatusOr<GroupDefinition> group = index::DecodeGroup(request->group());
  if (group.ok()) {
    core_.UpdateGroup(*std::move(group), FinishWithGroup(call, response));
  } else {
    FinishWith(call)(BadRequest(group.status()));
  }
}

void OffsetHandler::DeleteGroup(common::UnaryCall* call, const v1::DeleteGroupRequest* request, v1::DeleteGroupResponse*) {
  core_.DeleteGroup(request->name(), FinishWith(call));
}

void OffsetHandler::GetGroup(common::UnaryCall* call, const v1::GetGroupRequest* request, v1::GetGroupResponse* response) {
  core_.GetGroup(request->name(), FinishWithGroup(call, response));
}

void OffsetHandler::ListGroups(common::ServerCall* call, const v1::ListGroupsRequest*) {
  auto* reply = new PartsReply<v1::ListGroupsResponse>(*call);
  core_.ListGroups([reply](absl::StatusOr<std::vector<GroupDefinition>> groups) {
    reply->Send(std::move(groups), [](v1::ListGroupsResponse& part, std::string bytes) { part.add_groups(std::move(bytes)); });
  });
}

void OffsetHandler::TakeBackDefinitions(common::UnaryCall* call, const v1::TakeBackDefinitionsRequest* request, v1::TakeBackDefinitionsResponse*) {
  index::Definitions known;
  for (const std::string& bytes : request->topics()) {
    absl::StatusOr<TopicDefinition> topic = index::DecodeTopic(bytes);
    if (!topic.ok()) return FinishWith(call)(BadRequest(topic.status()));
    known.topics.push_back(*std::move(topic));
  }
  for (const std::string& bytes : request->groups()) {
    absl::StatusOr<GroupDefinition> group = index::DecodeGroup(bytes);
    if (!group.ok()) return FinishWith(call)(BadRequest(group.status()));
    known.groups.push_back(*std::move(group));
  }
  core_.Remind(std::move(known), FinishWith(call));
}

void OffsetHandler::ListDeleted(common::UnaryCall* call, const v1::ListDeletedRequest*, v1::ListDeletedResponse* response) {
  core_.ListDeleted([call, response](const absl::StatusOr<std::vector<index::DeletedRow>>& rows) {
    if (rows.ok()) *response = ToProto(*rows);
    FinishWith(call)(rows.status());
  });
}

void OffsetHandler::Undelete(common::UnaryCall* call, const v1::UndeleteRequest* request, v1::UndeleteResponse*) {
  core_.Undelete({.what = FromProto(request->what()), .as = request->new_name(), .replaces = request->replaces()}, FinishWith(call));
}

void OffsetHandler::Purge(common::UnaryCall* call, const v1::DeletedRef* request, v1::PurgeResponse*) { core_.Purge(FromProto(*request), FinishWith(call)); }

void OffsetHandler::AcceptLoss(common::UnaryCall* call, const v1::AcceptLossRequest* request, v1::AcceptLossResponse*) {
  core_.AcceptLoss(request->log(), FinishWith(call));
}

void OffsetHandler::PutSubscription(common::UnaryCall* call, const v1::PutSubscriptionRequest* request, v1::PutSubscriptionResponse* response) {
  absl::StatusOr<index::SubscriptionDefinition> wanted = index::DecodeSubscription(request->subscription());
  if (!wanted.ok()) return FinishWith(call)(BadRequest(wanted.status()));
  core_.PutSubscription(*std::move(wanted), [call, response](const absl::StatusOr<index::SubscriptionDefinition>& stored) {
    if (stored.ok()) response->set_subscription(index::Encode(*stored));
    call->Finish(ToGrpc(stored.status(), call->context()));
  });
}

void OffsetHandler::ListSubscriptions(common::UnaryCall* call, const v1::ListSubscriptionsRequest* request, v1::ListSubscriptionsResponse* response) {
  core_.ListSubscriptions({.after = {request->after_group(), request->after_topic_id()}, .only_its_group = request->only_its_group()},
                                 [call, response](const absl::StatusOr<std::vector<index::SubscriptionDefinition>>& page) {
                                   if (!page.ok()) return FinishWith(call)(page.status());
                                   for (const index::SubscriptionDefinition& one : *page) response->add_subscriptions(index::Encode(one));
                                   call->Finish(grpc::Status::OK);
                                 });
}

void OffsetHandler::RaiseFormat(common::UnaryCall* call, const v1::RaiseFormatRequest* request, v1::RaiseFormatResponse*) {
  core_.RaiseFormat(request->version(), FinishWith(call));
}

void OffsetHandler::WatchDefinitions(common::ServerCall* call, const v1::WatchDefinitionsRequest* request) {
  new WatchReply(*call, core_, request->since_version(), *watches_);
}

}  // namespace fulmar::offset
