// A member that fetches ahead gets only as much as it will finish soon (groups/pace/pace.h), or as its group allows.
//
// Being full is the usual state of busy workers. So their receives wait aside, where no pass has to look at them. One
// comes back into the line when its member finishes a message, and all do with each recount.
#include <algorithm>
#include <utility>

#include "services/broker/delivery/delivery.h"

namespace fulmar::broker {
namespace {

bool FetchesAhead(const ReceiveCommand& command) { return command.auto_renew || command.reports_failures; }

}  // namespace

int64_t Delivery::RoomOfMember(Subscription& subscription, const WaitingReceive& receive) {
  const ReceiveCommand& command = receive.command;
  const int64_t fixed = subscription.group->definition.max_per_member;
  const bool knows_its_pace = command.stream != 0 && !command.stream_prefetches;
  if (!FetchesAhead(command) || (knows_its_pace && fixed == 0)) return command.max_messages;

  MemberPaces::Member newcomer = subscription.paces.Newcomer();
  const auto known = subscription.paces.members_.find(receive.client);
  MemberPaces::Member& member = known == subscription.paces.members_.end() ? newcomer : known->second;
  int64_t reading = 0;
  std::erase_if(member.reading, [&](ReceiveId id) {
    const WaitingReceive* const other = parked_.Find(id);
    if (other == nullptr || !other->reading) return true;
    reading += std::ssize(other->taken);
    return false;
  });
  const int64_t asked = command.max_messages;
  const int64_t room = fixed > 0 ? fixed - member.pace.held() : member.pace.Room(asked + reading, context_.NowMs());
  return std::clamp<int64_t>(room - reading, 0, asked);
}

bool Delivery::FitToMember(Subscription& subscription, WaitingReceive& receive) {
  receive.most = RoomOfMember(subscription, receive);
  if (receive.most > 0) return true;
  receive.scanning = false;
  if (receive.deadline_ms <= context_.NowMs()) {  // Its timer may have passed over it while it was scanning.
    OnDeadline(receive);
  } else {
    subscription.waiting.SetAside(receive.id, receive.client);
    WatchPaces(subscription);
  }
  return false;
}

void Delivery::FollowPaces(Subscription& subscription) {
  WaitingLine& line = subscription.waiting;
  const bool has_recounted = subscription.paces.Recount(subscription, clients_, context_);
  if (!line.has_aside()) return;
  const size_t before = line.size();
  for (const uint64_t client : subscription.paces.TakeFinishers()) line.BringBack(client);
  if (has_recounted) line.BringAllBack();
  for (size_t at = before; at < line.size() && subscription.channels() != nullptr; ++at)
    subscription.channels()->members.Wake(parked_.Find(line[at])->subscriber);
  if (line.has_aside()) WatchPaces(subscription);
}

void Delivery::WatchPaces(Subscription& subscription) {
  if (std::exchange(subscription.paces.has_timer_, true)) return;
  const int64_t wait_ms = subscription.paces.recounted_ms_ + MemberPaces::kBetweenRecountsMs - context_.NowMs();
  context_.After(absl::Milliseconds(std::max<int64_t>(1, wait_ms)), [this, id = subscription.id] {
    Subscription* const watched = consumers_.Find(id);
    if (watched == nullptr) return;
    watched->paces.has_timer_ = false;
    Wake(*watched);
  });
}

void Delivery::NoteReading(const WaitingReceive& receive) {
  if (!FetchesAhead(receive.command)) return;
  std::vector<uint64_t>& reading = receive.taken.front().queue->subscription.paces.FindOrAdd(receive.client).reading;
  std::erase_if(reading, [&](ReceiveId id) { return id == receive.id || parked_.Find(id) == nullptr; });
  reading.push_back(receive.id);
}

void Delivery::NoteAnswer(Subscription& from, const WaitingReceive& receive, const std::vector<Delivered>& answer,
                          int64_t now_ms) {
  if (!FetchesAhead(receive.command)) return;
  // Serials pass over 0 when they wrap, which makes this one too many until the next recount.
  const uint32_t count = answer.back().serial - answer.front().serial + 1;
  from.paces.NoteDelivered(receive.client, {now_ms, answer.front().serial}, count);
}

}  // namespace fulmar::broker
