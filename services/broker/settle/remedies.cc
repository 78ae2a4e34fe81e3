#include "services/broker/settle/remedies.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/slices.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

using DeliveryState = OpenDelivery::State;

// kAny: an operator has nothing to do with it. It is about to be delivered, has ended, or has never failed.
DeliveryState StateOfFlight(const Flight& flight) {
  if (flight.acked || (flight.attempt == 0 && !flight.suspicion.is_suspect()) || flight.state == Flight::State::kHeld)
    return DeliveryState::kAny;
  return GroupQueue::CountsAsOut(flight) ? DeliveryState::kHeld : DeliveryState::kWaiting;
}

uint64_t MarkOf(const SubscribedQueue& queue, uint32_t serial) {
  return uint64_t{queue.queue.id.topic_id} << 32 | serial;
}

// Offsets and serials of the later messages of this flight's message group that consumers hold.
std::vector<std::pair<int64_t, uint32_t>> HeldBehind(SubscribedQueue& queue, int64_t offset) {
  std::vector<std::pair<int64_t, uint32_t>> behind;
  const uint64_t line = queue.progress.Find(offset)->group;
  // Most lines have no other message out, and that is known without a look at all that wait.
  bool has_others = false;
  queue.progress.ForEachOut([&, own = queue.progress.Find(offset)](const Flight& other) {
    has_others |= other.group == line && &other != own;
  });
  if (line == 0 || !has_others) return behind;
  queue.progress.ForEachFlight([&](int64_t later, const Flight& other) {
    if (later > offset && other.group == line && StateOfFlight(other) == DeliveryState::kHeld)
      behind.emplace_back(later, other.serial);
  });
  return behind;
}

// Nothing if the index does not have the message, or cannot be read.
std::optional<absl::Time> StoreTimeOfOffset(ShardContext& context, const SubscribedQueue& queue, int64_t offset) {
  const auto entries = context.state.index().Read(queue.queue.id, offset, offset + 1, 1);
  if (!entries.ok() || entries->empty()) return std::nullopt;
  return absl::FromUnixMillis(entries->front().store_time_ms);
}

absl::Status NoSuchGroup(const std::string& group) {
  return errors::ConsumerGroupNotFound(absl::StrCat("group '", group, "' does not exist"));
}

}  // namespace

// ---- looking

struct Remedies::Listed {
  SubscribedQueue* queue = nullptr;
  int64_t offset = 0;
  DeliveryState state = DeliveryState::kAny;
  int64_t since_ms = 0;  // never lower than that of an earlier message of its queue
  int64_t held_behind = 0;
};

absl::StatusOr<DeliveryList> Remedies::List(const ListDeliveriesCommand& command) {
  constexpr size_t kMostStoreTimes = 200;  // each may read the index
  if (context_.state.FindGroup(command.group) == nullptr) return NoSuchGroup(command.group);
  std::vector<Listed> listed;
  int64_t more = 0;
  rules_.consumers.ForEachOfGroup(command.group, [&](Subscription& subscription) {
    if (!subscription.in_use() || (!command.topic.empty() && subscription.topic_name() != command.topic)) return;
    for (const auto& queue : subscription.queues()) {
      AddFetched(*queue, listed);
      more += AddFlights(*queue, command, listed);
    }
  });
  std::erase_if(listed, [&](const Listed& one) {
    if (command.state != DeliveryState::kAny && one.state != command.state) return true;
    return !command.client_id.empty() && Describe(one, /*with_store_time=*/false).client_id != command.client_id;
  });
  std::ranges::stable_sort(listed, std::less<>(), &Listed::since_ms);

  DeliveryList list{.deliveries = {}, .total = std::ssize(listed) + more};
  for (size_t i = 0; i < std::min(listed.size(), command.max); ++i)
    list.deliveries.push_back(Describe(listed[i], i < kMostStoreTimes || listed[i].state == DeliveryState::kFetched));
  return list;
}

int64_t Remedies::AddFlights(SubscribedQueue& queue, const ListDeliveriesCommand& command,
                             std::vector<Listed>& listed) const {
  constexpr size_t kNotSeen = SIZE_MAX, kNotListed = SIZE_MAX - 1;
  absl::flat_hash_map<uint64_t, size_t> heads;  // of message groups with messages out: where they are in `listed`
  queue.progress.ForEachOut([&](const Flight& flight) { heads[flight.group] = kNotSeen; });
  heads.erase(0);
  const auto is_of_client = [&](const Flight& flight) {
    if (command.client_id.empty()) return true;
    const std::string_view own = queue.subscription.client_id();
    return own.empty() ? rules_.clients.IdOf(flight.client) == command.client_id : own == command.client_id;
  };
  const size_t before = listed.size();
  int64_t since_ms = INT64_MIN, more = 0;
  queue.progress.ForEachFlight([&](int64_t offset, const Flight& flight) {
    const DeliveryState state = StateOfFlight(flight);
    if (state == DeliveryState::kAny) return;
    since_ms = std::max(since_ms, flight.since_ms);
    const bool is_wanted = (command.state == DeliveryState::kAny || state == command.state) && is_of_client(flight);
    const bool is_listed = is_wanted && listed.size() - before < command.max;
    if (const auto head = heads.empty() ? heads.end() : heads.find(flight.group); head != heads.end()) {
      if (head->second < kNotListed && state == DeliveryState::kHeld) ++listed[head->second].held_behind;
      if (head->second == kNotSeen) head->second = is_listed ? listed.size() : kNotListed;
    }
    if (is_listed) listed.push_back({.queue = &queue, .offset = offset, .state = state, .since_ms = since_ms});
    if (is_wanted && !is_listed) ++more;
  });
  return more;
}

void Remedies::AddFetched(SubscribedQueue& queue, std::vector<Listed>& listed) {
  const auto borrower = rules_.member_queues.BorrowerOf(queue);
  const int64_t cursor = queue.progress.cursor();
  if (!borrower || borrower->fetched_to <= cursor) return;
  // Nobody knows when the member began it. The message that it is stuck at is the oldest, and so comes first.
  const auto entries = context_.state.index().Read(queue.queue.id, cursor, cursor + 1, 1);
  const int64_t stored_ms = entries.ok() && !entries->empty() ? entries->front().store_time_ms : 0;
  listed.push_back({.queue = &queue,
                    .offset = cursor,
                    .state = DeliveryState::kFetched,
                    .since_ms = stored_ms - absl::ToInt64Milliseconds(context_.WallMinusSteady()),
                    .held_behind = borrower->fetched_to - cursor - 1});
}

OpenDelivery Remedies::DescribeOpen(SubscribedQueue& queue, int64_t offset) {
  const Flight* const flight = queue.progress.Find(offset);
  return Describe(
      {.queue = &queue, .offset = offset, .state = flight == nullptr ? DeliveryState::kAny : StateOfFlight(*flight)},
      /*with_store_time=*/true);
}

OpenDelivery Remedies::Describe(const Listed& listed, bool with_store_time) {
  SubscribedQueue& queue = *listed.queue;
  OpenDelivery out{.topic = queue.subscription.topic_name(),
                   .queue = queue.queue.id.queue,
                   .offset = listed.offset,
                   .state = listed.state,
                   .client_id = std::string(queue.subscription.client_id()),
                   .held_behind = listed.held_behind,
                   .mark = MarkOf(queue, 0)};
  if (with_store_time) out.stored = StoreTimeOfOffset(context_, queue, listed.offset);
  if (listed.state == DeliveryState::kAny) return out;
  if (listed.state == DeliveryState::kFetched) {
    out.client_id = rules_.member_queues.BorrowerOf(queue).value_or(MemberQueues::Borrower()).client_id;
    return out;
  }
  const Flight& flight = *queue.progress.Find(listed.offset);
  const absl::Time zero = absl::UnixEpoch() + context_.WallMinusSteady();
  if (listed.state == DeliveryState::kHeld) out.since = zero + absl::Milliseconds(flight.since_ms);
  if (listed.state == DeliveryState::kWaiting) out.due = zero + absl::Milliseconds(flight.until_ms);
  if (out.client_id.empty()) out.client_id = rules_.clients.IdOf(flight.client);
  out.attempt = flight.attempt;
  out.is_next = queue.progress.IsNext(listed.offset);
  out.mark = MarkOf(queue, flight.serial);
  return out;
}

void Remedies::ListHoldings(const std::string& group, index::Done<std::vector<Holding>> done) {
  using Holdings = absl::btree_map<std::pair<std::string, std::string>, Holding>;  // by client id and group
  const auto holdings = std::make_shared<Holdings>();
  rules_.clients.ForEachMember([&](uint64_t, const std::string& client_id, const std::string& its_group) {
    if (group.empty() || its_group == group) holdings->try_emplace({client_id, its_group});
  });
  const auto count = [this, holdings](Subscription& subscription) {
    absl::btree_map<uint64_t, int64_t> out;  // by client
    for (const auto& queue : subscription.queues()) {
      queue->progress.ForEachOut([&out](const Flight& flight) { out[flight.client] += flight.acked ? 0 : 1; });
      const auto borrower = rules_.member_queues.BorrowerOf(*queue);
      if (!borrower) continue;
      Holding& holding = (*holdings)[{borrower->client_id, subscription.group_name()}];
      holding.messages += borrower->fetched_to - queue->progress.cursor();
      holding.queues.push_back({subscription.topic_name(), queue->queue.id.queue});
    }
    for (const auto& [client, messages] : out) {
      const auto holding = holdings->find({rules_.clients.IdOf(client), subscription.group_name()});
      if (holding != holdings->end()) holding->second.messages += messages;
    }
  };
  // It is answered also if the shard stops serving meanwhile.
  const std::vector<uint64_t> ids = group.empty() ? std::vector<uint64_t>() : rules_.consumers.IdsOfGroup(group);
  Slices::Run(context_, common::Work::kReports,
              [this, holdings, count, ids, of_all = group.empty(), at = uint64_t{0}, done = std::move(done)]() mutable {
                for (const common::SliceBudget budget; of_all || at < ids.size();) {
                  if (budget.spent()) return false;
                  Subscription* const next = of_all ? rules_.consumers.After(at) : rules_.consumers.Find(ids[at++]);
                  if (of_all && next == nullptr) break;
                  if (of_all) at = next->id;
                  common::CountVisits(1 + (next == nullptr ? 0 : next->queues().size()));
                  if (next != nullptr) count(*next);
                }
                std::vector<Holding> all;
                for (auto& [names, holding] : *holdings) {
                  std::tie(holding.client_id, holding.group) = names;
                  all.push_back(std::move(holding));
                }
                std::move(done)(std::move(all));
                return true;
              });
}

// ---- acting

// One call. It is answered when its last dead letter is stored, and the progress is written.
class Remedies::Round {
 public:
  Round(ProgressFlusher& progress, index::Done<int32_t> done) : progress_(progress), done_(std::move(done)) {}

  void Count() { ++settled_; }
  void Begin() { ++open_; }
  void End(const absl::Status& status) {
    status_.Update(status);
    if (--open_ > 0) return;
    if (!status_.ok()) return std::move(done_)(status_);
    progress_.WhenKept([settled = settled_, done = std::move(done_)](const absl::Status& kept) mutable {
      if (!kept.ok()) return std::move(done)(kept);
      std::move(done)(settled);
    });
  }

 private:
  ProgressFlusher& progress_;
  index::Done<int32_t> done_;
  int32_t settled_ = 0, open_ = 1;
  absl::Status status_;
};

void Remedies::Settle(const SettleDeliveriesCommand& command, index::Done<int32_t> done) {
  const Group* const group = context_.state.FindGroup(command.group);
  if (group == nullptr || group->deleting) return std::move(done)(NoSuchGroup(command.group));
  std::vector<std::pair<SubscribedQueue*, const OpenDelivery*>> found;
  for (const OpenDelivery& delivery : command.deliveries) {
    SubscribedQueue* const queue = Find(*group, delivery);
    if (queue == nullptr) continue;
    const absl::Status outdated =
        command.action == Action::kDeliverNow ? absl::OkStatus() : CheckRepeats(*queue, delivery);
    if (!outdated.ok()) return std::move(done)(outdated);
    found.emplace_back(queue, &delivery);
  }
  const auto round = std::make_shared<Round>(rules_.progress, std::move(done));
  absl::btree_map<std::pair<uint64_t, int32_t>, SubscribedQueue*> changed;
  for (const auto& [queue, asked] : found) {
    const OpenDelivery& delivery = *asked;
    const bool has_acted = command.action == Action::kDeliverNow ? DeliverNow(*queue, delivery)
                           : delivery.state == DeliveryState::kFetched
                               ? EndFetched(*queue, delivery.offset, command.action, round)
                               : EndFlight(*queue, delivery.offset, command.action, round);
    if (!has_acted) continue;
    round->Count();
    changed[{queue->subscription.id, delivery.queue}] = queue;
  }
  for (const auto& [key, queue] : changed) rules_.changes.Changed(*queue);
  round->End(absl::OkStatus());
}

absl::Status Remedies::CheckRepeats(SubscribedQueue& queue, const OpenDelivery& delivery) {
  int64_t again = 0;
  if (delivery.state == DeliveryState::kFetched) {
    const auto borrower = rules_.member_queues.BorrowerOf(queue);
    if (borrower && queue.progress.cursor() == delivery.offset) again = borrower->fetched_to - delivery.offset - 1;
  } else if (queue.progress.Find(delivery.offset) != nullptr && queue.progress.IsNext(delivery.offset)) {
    again = std::ssize(HeldBehind(queue, delivery.offset));
  }
  if (again <= delivery.held_behind) return absl::OkStatus();
  return errors::PreconditionFailed(
      absl::StrCat("ending the message at offset ", delivery.offset, " of queue ", delivery.queue, " in topic '",
                   delivery.topic, "' would now repeat ", again, " later messages, not ", delivery.held_behind,
                   "; nothing was changed on its shard. Try again, or suspend the group first"));
}

// Unlike the end of a client, this voids the handles: a stream's client would else keep the messages on its next
// stream.
void Remedies::TakeBackFrom(const std::vector<uint64_t>& clients) {
  struct Held {
    uint64_t subscription;
    int32_t queue;
    int64_t offset;
    uint32_t serial;
  };
  std::vector<Held> all;
  rules_.consumers.ForEachWithOut([&](Subscription& subscription) {
    for (const auto& queue : subscription.queues()) {
      queue->progress.ForEachFlight([&](int64_t offset, const Flight& flight) {
        if (flight.auto_renew && std::ranges::binary_search(clients, flight.client))
          all.push_back({subscription.id, queue->number, offset, flight.serial});
      });
    }
  });
  context_.After(context_.options.give_back_delay / 2, [this, all = std::move(all)] {
    for (const Held& held : all) {
      Subscription* const subscription = rules_.consumers.Find(held.subscription);
      if (subscription == nullptr) continue;
      SubscribedQueue& queue = subscription->queues().At(held.queue);
      const Flight* const flight = queue.progress.Find(held.offset);
      if (flight == nullptr || StateOfFlight(*flight) != DeliveryState::kHeld) continue;
      if (queue.progress.Return(held.offset, held.serial, context_.NowMs())) rules_.changes.Changed(queue);
    }
  });
}

SubscribedQueue* Remedies::Find(const Group& group, const OpenDelivery& delivery) {
  const bool is_broadcast = group.definition.mode == index::ConsumeMode::kBroadcast;
  Subscription* const subscription =
      rules_.consumers.Find(group.definition.name, static_cast<uint32_t>(delivery.mark >> 32),
                            is_broadcast ? BroadcastInstances::IdOf(delivery.client_id) : 0);
  if (subscription == nullptr || subscription->topic_name() != delivery.topic) return nullptr;
  SubscribedQueue* const queue = subscription->queues().Find(delivery.queue);
  if (queue == nullptr || !delivery.stored) return queue;
  // After a restore or a recovery, another message can have this offset.
  const std::optional<absl::Time> stored = StoreTimeOfOffset(context_, *queue, delivery.offset);
  return stored && absl::ToUnixMillis(*stored) == absl::ToUnixMillis(*delivery.stored) ? queue : nullptr;
}

bool Remedies::DeliverNow(SubscribedQueue& queue, const OpenDelivery& delivery) {
  const Flight* const flight = queue.progress.Find(delivery.offset);
  if (flight == nullptr || MarkOf(queue, flight->serial) != delivery.mark) return false;
  const DeliveryState state = StateOfFlight(*flight);
  if (state == DeliveryState::kAny || state != delivery.state) return false;
  if (state == DeliveryState::kHeld) return queue.progress.Return(delivery.offset, flight->serial, context_.NowMs());
  // After its last attempt, it waits only to become a dead letter.
  if (AttemptsAreUsedUp(queue.subscription.group->definition.retry, flight->attempt)) return false;
  queue.progress.EndWait(delivery.offset, context_.NowMs());
  return true;
}

bool Remedies::EndFlight(SubscribedQueue& queue, int64_t offset, Action action, const std::shared_ptr<Round>& round) {
  const Flight* const flight = queue.progress.Find(offset);
  if (flight == nullptr || flight->acked || !queue.progress.IsNext(offset)) return false;
  if (rules_.dead_letters.Moving(queue, offset)) return false;
  // A consumer that is stuck at this message would never get to the later ones that it has.
  for (const auto& [later, serial] : HeldBehind(queue, offset)) queue.progress.Return(later, serial, context_.NowMs());

  if (action == Action::kSkip) {
    queue.progress.MarkDone(offset, index::Outcome::kSkipped);
    TraceSkip(queue, offset);
    return true;
  }
  round->Begin();
  rules_.dead_letters.Move(
      queue, offset, [round](const absl::Status& moved) { round->End(moved); }, DeadLetters::IfExpired::kKeep);
  return true;
}

bool Remedies::EndFetched(SubscribedQueue& queue, int64_t offset, Action action, const std::shared_ptr<Round>& round) {
  if (queue.progress.cursor() != offset || !rules_.member_queues.BorrowerOf(queue)) return false;
  const absl::StatusOr<const index::QueueEntry*> entry = rules_.consumers.Entry(queue, offset);
  if (!entry.ok()) return false;
  if (action == Action::kSkip) {
    Pass(queue, offset, index::Outcome::kSkipped);
    TraceSkip(queue, offset);
    return true;
  }
  round->Begin();
  const Subscription& of = queue.subscription;
  auto pass = [this, round, id = of.id, number = queue.number, offset](const absl::Status& stored) {
    Subscription* const subscription = rules_.consumers.Find(id);
    if (stored.ok() && subscription != nullptr && subscription->queues().At(number).progress.cursor() == offset)
      Pass(subscription->queues().At(number), offset, index::Outcome::kDead);
    round->End(stored);
  };
  rules_.failed_messages.SendBack(FailedMessage{.client = {},
                                                .group = of.group_name(),
                                                .topic = of.topic_name(),
                                                .position = (*entry)->position,
                                                .delay_level = -1},
                                  std::move(pass), DeadLetters::IfExpired::kKeep);
  return true;
}

void Remedies::Pass(SubscribedQueue& queue, int64_t offset, index::Outcome how) {
  queue.progress.NotePassedOver(offset, how);
  queue.progress.Commit(offset + 1);
  rules_.changes.Changed(queue);
  rules_.pulls.SendMembersToCursor(queue);
}

void Remedies::TraceSkip(const SubscribedQueue& queue, int64_t offset) {
  context_.trace.Add(TraceKind::kSkipped, queue.queue.id, offset, 0, queue.subscription.group_name(),
                     queue.subscription.client_id());
}

}  // namespace fulmar::broker
