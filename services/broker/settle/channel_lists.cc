#include "services/broker/settle/channel_lists.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/delivery/channel_subscriptions.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

using WhichChannels = ListChannelsCommand::Which;

constexpr size_t kMostOnPage = 1000, kMostSubscribersShown = 100;
constexpr int kMostLookedAtForPage = 20'000;  // About 0.1 s.

// Walks the channels by queue and hash. A page is named by the last hash before it, which also says the queue.
class ChannelWalk {
 public:
  ChannelWalk(ShardContext& context, ChannelListRules rules, ListChannelsCommand command)
      : context_(context), rules_(rules), command_(std::move(command)) {}

  // One slice. True: the page is complete.
  absl::StatusOr<bool> Next() {
    FULMAR_RETURN_IF_ERROR(FindObjects());
    if (!std::exchange(has_begun_, true)) FULMAR_RETURN_IF_ERROR(Begin());
    for (const common::SliceBudget budget; queue_ < topic_->queues.size();) {
      if (budget.spent()) return false;
      common::CountVisits(common::kVisitsPerLookUp);
      FULMAR_ASSIGN_OR_RETURN(const std::optional<ChannelRows::Named> next, NextInQueue());
      if (!next) {
        ++queue_;
        after_ = 0;
        continue;
      }
      if (list_.channels.size() >= std::clamp<size_t>(command_.max, 1, kMostOnPage) ||
          ++looked_at_ > kMostLookedAtForPage) {
        list_.next_page = absl::StrCat(last_);
        break;
      }
      last_ = after_ = next->hash;
      if (next->name != command_.search && absl::StrContains(next->name, command_.search))
        FULMAR_RETURN_IF_ERROR(Add(*next));
    }
    return true;
  }

  ChannelList TakeList() { return std::move(list_); }

 private:
  absl::Status FindObjects() {
    FULMAR_ASSIGN_OR_RETURN(topic_, FindLiteTopic(context_.state, command_.topic));
    group_ = context_.state.FindGroup(command_.group);
    if (group_ == nullptr && !command_.group.empty())
      return errors::ConsumerGroupNotFound(absl::StrCat("group '", command_.group, "' does not exist"));
    if (group_ != nullptr && group_->definition.mode == index::ConsumeMode::kBroadcast)
      return errors::BadRequest(absl::StrCat("each client of the broadcast group '", command_.group,
                                             "' has its own progress; list the channels without a group"));
    place_ = rules_.consumers.Find(command_.group, topic_->definition.topic_id);
    if (command_.which == WhichChannels::kStored ||
        (group_ != nullptr && index::SelectsChannels(group_->definition, topic_->definition)))
      return absl::OkStatus();
    return errors::BadRequest("to list subscribed channels, name a group whose members subscribe to channels");
  }

  absl::Status Begin() {
    if (command_.which == WhichChannels::kStored) context_.state.WritePendingChannels();
    if (command_.page.empty())
      return command_.search.empty() ? absl::OkStatus() : Add({MessageGroupHash(command_.search), command_.search});
    if (!absl::SimpleAtoi(command_.page, &after_))
      return errors::BadRequest("the page is not one that a list of channels has named");
    queue_ = after_ % topic_->queues.size();
    return absl::OkStatus();
  }

  absl::StatusOr<std::optional<ChannelRows::Named>> NextInQueue() const {
    const index::QueueId id = topic_->queues[queue_]->id;
    if (command_.which == WhichChannels::kStored) return context_.state.channels().ChannelAfter({id, after_});
    const SubscribedQueue* const own = QueueIn(place_, id.queue);
    const ChannelQueue* const channels = own == nullptr ? nullptr : own->progress.channels();
    const std::optional<uint64_t> hash = channels == nullptr ? std::nullopt : channels->WantedAfter(after_);
    if (!hash) return std::nullopt;
    return ChannelRows::Named{*hash, std::string(channels->NameOf(*hash))};
  }

  struct Counted {
    int64_t messages = 0, first = 0;
  };
  absl::StatusOr<Counted> Count(const Queue& queue, uint64_t hash, int64_t from) const {
    Counted counted;
    const auto count = [&counted](const ChannelRows::Found& message) {
      if (counted.messages == 0) counted.first = message.offset;
      return ++counted.messages < ChannelState::kMostCounted;
    };
    FULMAR_RETURN_IF_ERROR(context_.state.channels().ForEachMessage(
        {queue.id, hash}, std::max(from, queue.counters.min), queue.counters.next, count));
    common::CountVisits(common::kVisitsPerLookUp + static_cast<size_t>(counted.messages));
    return counted;
  }

  int64_t PositionIn(const Queue& queue, const ChannelRows::Named& channel) const {
    const SubscribedQueue* const own = QueueIn(place_, queue.id.queue);
    if (own == nullptr) return rules_.consumers.BeginOf(*group_, queue);
    const ChannelQueue* const channels = own->progress.channels();
    return channels != nullptr ? channels->PositionOf(channel.hash, channel.name)
                               : own->progress.ordered()->FirstOpenOf(channel.hash);
  }

  std::vector<std::string> SubscribersOf(uint64_t hash) const {
    if (place_ == nullptr || place_->channels() == nullptr) return {};
    std::vector<std::string> ids;
    for (const uint64_t client : place_->channels()->members.SubscribersOf(hash)) {
      if (ids.size() < kMostSubscribersShown) ids.push_back(rules_.clients.IdOf(rules_.clients.NumberOf(client)));
    }
    return ids;
  }

  // Adds the channel if it is of the kind that was asked for.
  absl::Status Add(const ChannelRows::Named& channel) {
    const Queue& queue = *topic_->queues[channel.hash % topic_->queues.size()];
    ChannelState state;
    state.name = channel.name;
    state.queue = queue.id.queue;
    state.subscribers = SubscribersOf(channel.hash);
    if (command_.which != WhichChannels::kStored && state.subscribers.empty()) return absl::OkStatus();
    if (group_ != nullptr) {
      FULMAR_ASSIGN_OR_RETURN(const Counted open, Count(queue, channel.hash, PositionIn(queue, channel)));
      state.lag = open.messages;
      SubscribedQueue* const own = QueueIn(place_, state.queue);
      if (open.messages > 0 && own != nullptr) state.next = rules_.remedies.DescribeOpen(*own, open.first);
    }
    if (command_.which == WhichChannels::kBehind && state.lag == 0) return absl::OkStatus();
    FULMAR_ASSIGN_OR_RETURN(const Counted stored, Count(queue, channel.hash, 0));
    state.messages = stored.messages;
    if (state.messages > 0 || !state.subscribers.empty()) list_.channels.push_back(std::move(state));
    return absl::OkStatus();
  }

  ShardContext& context_;
  ChannelListRules rules_;
  ListChannelsCommand command_;
  ChannelList list_;
  bool has_begun_ = false;
  size_t queue_ = 0;
  uint64_t after_ = 0, last_ = 0;  // The last hash that was looked at in this queue, and in any.
  int looked_at_ = 0;
  // These are good for one slice.
  const Topic* topic_ = nullptr;
  const Group* group_ = nullptr;
  const Subscription* place_ = nullptr;
};

}  // namespace

void ListChannelsInSlices(ShardContext& context, ChannelListRules rules, ListChannelsCommand command,
                          Done<ChannelList> done) {
  Slices::Run(context, common::Work::kReports,
              [walk = ChannelWalk(context, rules, std::move(command)), life = rules.consumers.life(),
               done = std::move(done)]() mutable {
                const absl::StatusOr<bool> is_complete =
                    life.is_over() ? errors::HaNotAvailable("the shard has stopped serving") : walk.Next();
                if (is_complete.ok() && !*is_complete) return false;
                is_complete.ok() ? std::move(done)(walk.TakeList()) : std::move(done)(is_complete.status());
                return true;
              });
}

}  // namespace fulmar::broker
