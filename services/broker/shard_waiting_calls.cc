// Calls that wait until the shard is ready for them.
#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/shard_impl.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {

bool ShardImpl::CallsWaitForMark() const {
  return std::ranges::any_of(waiting_, [](const WaitingTask& call) {
    return call.need == Need::kStore || call.need == Need::kKnow ||
           (!call.reader.group.empty() && !call.reader.by_offset);
  });
}

bool ShardImpl::Ready(Need need) const {
  if (need != Need::kLead && (lacks_names_ || !history_.MayStore())) return false;
  if (need != Need::kServe)
    return (phase_ == Phase::kServing || phase_ == Phase::kClaiming) && (need != Need::kKnow || context_.MayServe());
  return phase_ == Phase::kServing && context_.MayDeliver();
}

absl::Status ShardImpl::WhyNot() const {
  if (phase_ == Phase::kStopping || phase_ == Phase::kStopped) return errors::HaNotAvailable("the shard is stopping");
  if (const uint64_t leader = LeaderElsewhere(); leader != 0) {
    return errors::HaNotAvailable(absl::StrCat("replica ", context_.options.log.node_id, " does not lead shard '",
                                               context_.options.name, "', replica ", leader, " does"));
  }
  if (!health_.ok()) return errors::HaNotAvailable(health_.message());
  if (phase_ == Phase::kClaiming) {
    return errors::HaNotAvailable(
        absl::StrCat("the leader of shard '", context_.options.name, "' is still reading the progress of its groups"));
  }
  return errors::HaNotAvailable(absl::StrCat("shard '", context_.options.name, "' has no leader here yet"));
}

uint64_t ShardImpl::LeaderElsewhere() const {
  if (phase_ != Phase::kStarting && phase_ != Phase::kFollowing) return 0;
  const uint64_t leader = log_->Replicas().leader;
  return leader == context_.options.log.node_id ? 0 : leader;
}

void ShardImpl::When(Need need, Gated task, uint64_t bytes) {
  context_.Post([this, need, task = std::move(task), bytes]() mutable {
    if (Ready(need)) return std::move(task)(absl::OkStatus());
    Wait({.need = need, .task = std::move(task), .bytes = bytes});
  });
}

void ShardImpl::Wait(WaitingTask call) {
  const bool may_come = phase_ == Phase::kStarting || phase_ == Phase::kFollowing || phase_ == Phase::kClaiming ||
                        phase_ == Phase::kServing;
  if (!may_come || LeaderElsewhere() != 0) return std::move(call.task)(WhyNot());
  if (static_cast<int64_t>(waiting_.size()) >= context_.options.max_parked_receives ||
      waiting_bytes_ + call.bytes > static_cast<uint64_t>(context_.options.log.max_pending_bytes)) {
    return std::move(call.task)(errors::TooManyRequests(
        absl::StrCat(waiting_.size(), " calls wait for shard '", context_.options.name, "' to lead")));
  }
  const uint64_t id = call.id = ++last_waiting_;
  waiting_bytes_ += call.bytes;
  waiting_.push_back(std::move(call));
  context_.After(context_.options.start_grace, [this, id] {
    const auto late = std::ranges::lower_bound(waiting_, id, {}, &WaitingTask::id);
    if (late != waiting_.end() && late->id == id) EndWait(late, WhyNot());
  });
}

void ShardImpl::EndWait(const std::deque<WaitingTask>::iterator& call, const absl::Status& result) {
  Gated task = std::move(call->task);
  waiting_bytes_ -= call->bytes;
  waiting_.erase(call);
  std::move(task)(result);
}

void ShardImpl::WhenKnown(const std::string& topic, const std::string& group, Gated task) {
  WhenServed(
      Reader{.group = group, .topic = topic, .by_offset = true},
      [this, task = std::move(task)](const absl::Status& ready, const Reader& reader) mutable {
        const std::string& topic = reader.topic;
        if (!ready.ok() || context_.state.FindTopic(topic) != nullptr) return std::move(task)(ready);
        AutoCreate::UseTopic use = [task = std::move(task)](const absl::StatusOr<Topic*>&) mutable {
          std::move(task)(absl::OkStatus());
        };
        if (topic.starts_with(kRetryPrefix) && context_.state.FindGroup(topic.substr(kRetryPrefix.size())) != nullptr) {
          return definitions_.WithRetryTopic(topic.substr(kRetryPrefix.size()), std::move(use));
        }
        definitions_.WithCurrentTopic(topic, std::move(use));
      });
}

void ShardImpl::RunWaiting() {
  std::deque<WaitingTask> still;
  std::deque<WaitingTask> now = std::exchange(waiting_, {});
  for (WaitingTask& waiting : now) {
    if (Ready(waiting.need)) {
      waiting_bytes_ -= waiting.bytes;
      std::move(waiting.task)(absl::OkStatus());
    } else {
      still.push_back(std::move(waiting));
    }
  }
  waiting_.insert(waiting_.begin(), std::make_move_iterator(still.begin()), std::make_move_iterator(still.end()));
  ServeBehindMark();
}

void ShardImpl::FailWaiting(const absl::Status& why) {
  waiting_bytes_ = 0;
  for (WaitingTask& waiting : std::exchange(waiting_, {})) std::move(waiting.task)(why);
}

}  // namespace fulmar::broker
