#include "services/offset/definitions/rounds.h"

#include "services/common/base/status.h"

namespace fulmar::offset {

namespace {

constexpr size_t kChangesPerRound = 256;
constexpr absl::Duration kWaitForShards = absl::Seconds(2);  // They need milliseconds, and clients wait for 3 s.

}  // namespace

void Rounds::Add(Change change) {
  if (!leadership_.leads()) return std::move(change.finish)(leadership_.Refusal());
  if (line_.size() >= context_.options.max_waiting)
    return std::move(change.finish)(absl::ResourceExhaustedError("too many changes of definitions wait"));
  line_.push_back(std::move(change));
  Run();
}

void Rounds::Post(Change change) {
  leadership_.WhenLeading([this, change = std::move(change)](const absl::Status& leads) mutable {
    if (!leads.ok()) return std::move(change.finish)(leads);
    Add(std::move(change));
  });
}

void Rounds::Run() {
  while (!is_planning_ && records_ == 0 && appender_.is_open() && !line_.empty()) {
    FULMAR_CHECK(ending_groups_.empty() && ending_topics_.empty(), "a round begins when the last one is applied");
    absl::btree_set<std::string> objects;
    Round round{context_.state.counters()};
    is_planning_ = true;
    while (!line_.empty() && objects.size() < kChangesPerRound && objects.insert(line_.front().object).second) {
      Change change = std::move(line_.front());
      line_.pop_front();
      if (!RunChange(std::move(change), round)) break;
    }
    is_planning_ = false;
  }
}

bool Rounds::RunChange(Change change, Round& round) {
  PlanResult result = change.plan(round);
  // A request that changes nothing is answered as usual. An error may come only from what the service has lost.
  if (!change.runs_while_recovering && !IsNothing(result)) {
    if (absl::Status refused = recovery_.CheckMayChange(); !refused.ok()) result = std::move(refused);
  }
  if (!result.ok() || !result->has_value()) {
    std::move(change.finish)(result.status());
    return true;
  }
  Planned& planned = **result;
  if (!planned.wait.ok()) {
    WaitForShards(std::move(change), planned.wait);
    return true;
  }
  const bool is_alone = !planned.leaves.empty();
  if (is_alone && records_ > 0) {
    line_.push_front(std::move(change));
  } else {
    Append(std::move(change), std::move(planned));
  }
  return !is_alone;
}

void Rounds::Append(Change change, Planned planned) {
  using enum log::RecordType;
  const bool leaves_name = !planned.leaves.empty();
  const std::string name = leaves_name ? planned.leaves : change.object.substr(1);
  const bool ends_group = planned.type == kGroupDefinitionDeleted || planned.type == kGroupDefinitionRenamed;
  const index::TopicDefinition* const topic =
      planned.type == kTopicDefinitionDeleted ? context_.state.FindTopic(name) : nullptr;
  const uint32_t topic_id = topic == nullptr ? 0 : topic->topic_id;
  if (ends_group) ending_groups_.insert(name);
  if (topic != nullptr) ending_topics_.insert(topic_id);
  ++records_;
  auto applied = [=, this, repeats = planned.repeats, change = std::move(change)](absl::Status status) mutable {
    if (ends_group) ending_groups_.erase(name);
    ending_topics_.erase(topic_id);
    --records_;
    if (status.ok()) ++changes_;
    if (status.ok() && leaves_name) on_name_left_();
    if (repeats) status.Update(leadership_.Refusal());
    if (repeats && status.ok()) return line_.push_front(std::move(change));
    std::move(change.finish)(std::move(status));
  };
  appender_.Append(planned.type, std::move(planned.body), std::move(applied));
}

void Rounds::WaitForShards(Change change, absl::Status refusal) {
  const absl::Duration now = context_.env.clock.Steady();
  if (now >= change.waits_until || waiting_for_shards_.size() >= context_.options.max_waiting)
    return std::move(change.finish)(std::move(refusal));
  if (change.waits_until == absl::InfiniteDuration()) {
    change.waits_until = now + kWaitForShards;
    context_.env.shard.After(kWaitForShards, [this] {
      ResumeWaiting();
      Run();
    });
  }
  waiting_for_shards_.push_back(std::move(change));
}

// They stay in front of later requests, so a client cannot take a name from under an undeletion.
void Rounds::ResumeWaiting() {
  for (; !waiting_for_shards_.empty(); waiting_for_shards_.pop_back())
    line_.push_front(std::move(waiting_for_shards_.back()));
}

void Rounds::RefuseAll() {
  ResumeWaiting();
  for (Change& change : std::exchange(line_, {})) std::move(change.finish)(leadership_.Refusal());
}

}  // namespace fulmar::offset
