#include "services/classic/consume/assignment_calls.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/json_body.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/index/notes/pop_marks.h"

namespace fulmar::classic {
namespace {

// Which member gets the queue with this number, counted over all shards. These are the client's strategies "AVG", with
// neighbouring queues for each member, and "AVG_BY_CIRCLE".
size_t OwnerOfQueue(size_t number, size_t queues, size_t members, std::string_view strategy) {
  if (strategy == "AVG_BY_CIRCLE") return number % members;
  const size_t each = queues / members, with_one_more = queues % members;
  return number < with_one_more * (each + 1) ? number / (each + 1) : (number - with_one_more) / each;
}

// One request on its way: the topic, then the mode, then the members. After an error, the client keeps what it has and
// asks again a second later.
class Assigning : public std::enable_shared_from_this<Assigning> {
 public:
  Assigning(const Core& core, index::DefinitionStore& definitions, LastTopics last, Reply reply)
      : core_(core), definitions_(definitions), last_(std::move(last)), reply_(std::move(reply)) {}

  void Start(const Call& call) {
    if (const absl::Status read = Read(call); !read.ok()) return Fail(read);
    // The client also asks for the topic in which RocketMQ keeps failed pops. Here they stay in their queue.
    if (is_retry() && topic_ != absl::StrCat(index::kRetryPrefix, group_)) return Finish();
    Ask(topic_, &Assigning::TakeTopic);
  }

 private:
  using Topic = absl::StatusOr<index::TopicDefinition>;
  using Members = absl::StatusOr<std::vector<std::string>>;

  template <class T>
  index::Done<T> Then(void (Assigning::*step)(const absl::StatusOr<T>&)) {
    return OnLoop<absl::StatusOr<T>>(
        core_.loop, [self = shared_from_this(), step](const absl::StatusOr<T>& result) { (*self.*step)(result); });
  }

  void Ask(const std::string& topic, void (Assigning::*step)(const Topic&)) {
    definitions_.GetTopic(topic, last_.Await(topic, Then(step)));
  }

  bool is_retry() const { return topic_.starts_with(index::kRetryPrefix); }

  absl::Status Read(const Call& call) {
    FULMAR_ASSIGN_OR_RETURN(const nlohmann::json body,
                            ParseJsonBody(call.request.body.view(), "the request for queues"));
    group_ = TextIn(body, "consumerGroup");
    topic_ = TextIn(body, "topic");
    client_id_ = TextIn(body, "clientId");
    strategy_ = TextIn(body, "strategyName");
    may_create_ = broker::MayCreateOf(call.caller);
    FULMAR_RETURN_IF_ERROR(call.caller.CheckGroup(group_));
    FULMAR_RETURN_IF_ERROR(index::CheckGroupName(group_));
    FULMAR_RETURN_IF_ERROR(index::CheckTopicName(topic_));
    return is_retry() ? absl::OkStatus() : call.caller.CheckSub(topic_);
  }

  // While the offset service is away, the shard's copy will do.
  void TakeTopic(const Topic& topic) {
    if (topic.ok()) return TakeQueues(topic);
    if (is_retry()) return AskForMembers();  // its first pull creates it
    core_.shard.ResolveTopic(topic_, may_create_, Then(&Assigning::TakeQueues));
  }

  void TakeQueues(const Topic& topic) {
    if (!topic.ok()) return Fail(topic.status());
    if (!topic->shards.empty()) shards_ = index::HoldersOf(*topic);
    std::sort(shards_.begin(), shards_.end());
    queues_ = static_cast<size_t>(topic->queues);
    if (is_retry()) return AskForMembers();
    Ask(index::PopMarkOf(group_, topic_), &Assigning::TakeMark);
  }

  // If nobody can say whether the group pops, it pulls, and gets the same messages in that way.
  void TakeMark(const Topic& mark) {
    if (!mark.ok()) return AskForMembers();
    for (const std::string& shard : shards_) Assign(shard, -1, "POP");
    Finish();
  }

  void AskForMembers() { core_.shard.ListMembers({.client_id = client_id_}, group_, Then(&Assigning::TakeMembers)); }

  void TakeMembers(const Members& members) {
    if (!members.ok()) return Fail(members.status());
    if (std::find(members->begin(), members->end(), client_id_) == members->end())
      return Fail(
          errors::ConsumerGroupNotFound(absl::StrCat("the client joins group '", group_, "' with its next heartbeat")));
    const size_t all = shards_.size() * queues_;
    for (size_t number = 0; number < all; ++number) {
      if ((*members)[OwnerOfQueue(number, all, members->size(), strategy_)] == client_id_)
        Assign(shards_[number / queues_], static_cast<int32_t>(number % queues_), "PULL");
    }
    Finish();
  }

  void Assign(const std::string& shard, int32_t queue, const char* mode) {
    assigned_.push_back(
        {{"messageQueue", {{"topic", topic_}, {"brokerName", shard}, {"queueId", queue}}}, {"mode", mode}});
  }
  void Finish() {
    Answer answer;
    answer.body = nlohmann::json{{"messageQueueAssignments", assigned_}}.dump();
    std::move(reply_)(std::move(answer));
  }
  void Fail(const absl::Status& why) { std::move(reply_)(ErrorAnswer(why)); }

  const Core& core_;
  index::DefinitionStore& definitions_;
  LastTopics last_;
  Reply reply_;
  std::string group_, topic_, client_id_, strategy_;
  index::MayCreate may_create_ = index::MayCreate::kNo;
  std::vector<std::string> shards_ = {core_.shard_name};
  size_t queues_ = 1;  // on each shard
  nlohmann::json assigned_ = nlohmann::json::array();
};

}  // namespace

void AddAssignmentCalls(Calls& calls, index::DefinitionStore& definitions, const LastTopics& last) {
  calls.Add(kQueryAssignment, [&core = calls.core(), &definitions, last](const Call& call, Reply reply) {
    std::make_shared<Assigning>(core, definitions, last, std::move(reply))->Start(call);
  });
}

}  // namespace fulmar::classic
