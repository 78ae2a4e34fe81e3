#include "services/broker/testing/shard_torture.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace fulmar::broker {
namespace {

// As ShardWorld::MakeFifo() has it.
std::string MessageGroupOf(const std::string& body) { return body.substr(0, body.find('-')); }

}  // namespace

// ---- the history

void DeliveryHistory::Stored(const std::string& body, int32_t queue, int64_t offset) {
  if (!stored_.insert(body).second) Problem(absl::StrCat("stored twice: ", body));
  CheckPlace(body, {queue, offset});
  if (options_.message_groups) lines_[MessageGroupOf(body)].emplace(Place(queue, offset), body);
}

// A place holds one body for ever, and a body (nobody sends twice here) has one place.
void DeliveryHistory::CheckPlace(const std::string& body, Place place) {
  const auto [by_place, new_place] = at_place_.emplace(place, body);
  if (!new_place && by_place->second != body) {
    Problem(absl::StrCat("queue ", place.first, " offset ", place.second, " held ", by_place->second, ", now ", body));
  }
  const auto [by_body, new_body] = place_of_.emplace(body, place);
  if (!new_body && by_body->second != place) Problem(absl::StrCat("moved: ", body));
}

void DeliveryHistory::Received(const std::string& group, const std::vector<Delivered>& answer) {
  std::set<std::string> here;
  for (const Delivered& message : answer) {
    const std::string body = ShardWorld::Body(message);
    here.insert(body);
    if (!tried_.contains(body)) Problem(absl::StrCat("invented: ", body));
    CheckPlace(body, {message.queue, message.offset});
    if (message.attempt < 1) Problem(absl::StrCat("attempt ", message.attempt));
    if (options_.message_groups) {
      CheckGroup(group, body, here);
    } else {
      CheckFirst(group, message);
    }
    delivered_.emplace(group, body);
  }
}

// Acknowledged is acknowledged; and first deliveries of one queue come in its order.
void DeliveryHistory::CheckFirst(const std::string& group, const Delivered& message) {
  const auto acknowledged = acknowledged_.find({group, ShardWorld::Body(message)});
  if (acknowledged != acknowledged_.end()) {
    const std::optional<absl::Time> crash = acknowledged->second.crash;
    if (!crash || *crash - acknowledged->second.at > options_.ack_window) Problem(absl::StrCat("acknowledgement undone: ", group, " ", acknowledged->first.second));
  }
  if (message.attempt == 1) {
    int64_t& last = last_first_.try_emplace({group, message.queue}, -1).first->second;
    if (message.offset <= last && !seen_.contains({group, message.queue, message.offset})) {
      Problem(absl::StrCat("out of order: queue ", message.queue, " offset ", message.offset, " after ", last));
    }
    last = std::max(last, message.offset);
  }
  seen_.insert({group, message.queue, message.offset});
}

// Everything before it in its message group is acknowledged, or came with it.
void DeliveryHistory::CheckGroup(const std::string& group, const std::string& body, const std::set<std::string>& here) {
  for (const auto& [place, earlier] : lines_[MessageGroupOf(body)]) {
    if (earlier == body) return;
    if (!acknowledged_.contains({group, earlier}) && !here.contains(earlier)) Problem(absl::StrCat(group, ": ", body, " came while ", earlier, " was open"));
  }
}

void DeliveryHistory::Crashed(absl::Time at) {
  for (auto& [key, ack] : acknowledged_) {
    if (!ack.crash) ack.crash = at;
  }
}

void DeliveryHistory::Finish(const std::vector<std::string>& groups) {
  for (const std::string& body : stored_) {
    for (const std::string& group : groups) {
      if (!delivered_.contains({group, body})) Problem(absl::StrCat("lost: ", body, " for ", group));
    }
  }
}

std::string DeliveryHistory::Report() const {
  const auto end = problems_.begin() + std::min<ptrdiff_t>(10, std::ssize(problems_));
  return absl::StrCat(problems_.size(), " problems\n", absl::StrJoin(problems_.begin(), end, "\n"));
}

// ---- the clients

ShardTorture::ShardTorture(uint64_t seed, const TortureOptions& options) : world(seed), history(options), options_(options), random_(seed + 7) {
  world.options.progress_flush_interval = options.flush_interval;
  world.options.log.segment_bytes = 256 << 10;
  world.options.min_invisible = absl::Milliseconds(100);
  world.options.index_flush_interval = absl::Milliseconds(300);
  if (options.message_groups) {
    world.definitions.topics[topic_] = {.name = topic_, .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 2};
  }
  // No delay is longer than Finish() waits.
  const index::RetryPolicy retry{.max_attempts = 1000000, .delays = {absl::Seconds(1), absl::Seconds(5), absl::Seconds(10), absl::Seconds(30)}};
  for (const std::string& group : groups_) {
    world.definitions.groups[group] = {.name = group, .version = 1, .order = options.order, .retry = retry};
  }
}

void ShardTorture::Life(End end) {
  ++life_;
  world.progress.away = false;  // a claim needs it
  world.Start();
  for (uint64_t i = Below(60); i > 0; --i) Step();
  history.Crashed(world.clock.Now());
  if (end == End::kPowerLoss || (end == End::kAny && Below(2) == 0)) {
    world.LosePower();
  } else {
    world.Kill();
  }
}

void ShardTorture::Finish() {
  ++life_;
  world.progress.away = false;
  world.Start();
  world.scheduler.RunFor(absl::Minutes(1));
  for (const std::string& group : groups_) {
    for (int idle = 0; idle < 2;) {
      const auto received = world.Receive(topic_, group);
      idle = received.ok() ? 0 : idle + 1;
      if (!received.ok()) continue;
      history.Received(group, *received);
      for (const Delivered& message : *received) {
        if (world.Ack(topic_, group, message.receipt_handle).ok()) history.Acknowledged(group, ShardWorld::Body(message), world.clock.Now());
      }
    }
  }
  history.Finish(groups_);
}

void ShardTorture::Step() {
  switch (Below(7)) {
    case 0:
    case 1: Send(); break;
    case 2:
    case 3:
    case 4: Receive(); break;
    case 5: world.progress.away = Below(6) == 0; break;
    case 6: break;
  }
  world.scheduler.RunFor(absl::Microseconds(Below(60000)));
}

void ShardTorture::Send() {
  std::vector<std::string> bodies;
  for (uint64_t i = Below(5); i < 5; ++i) {
    bodies.push_back(absl::StrCat("g", Below(5), "-", ++sent_, "-", std::string(Below(3000), 'x')));
    history.Tried(bodies.back());
  }
  SendCommand command = options_.message_groups ? ShardWorld::MakeFifo(topic_, bodies) : ShardWorld::MakeSend(topic_, bodies, "");
  world.shard->Send(std::move(command), [this, bodies](absl::StatusOr<std::vector<SendOutcome>> outcomes) {
    if (!outcomes.ok()) return;
    for (size_t i = 0; i < bodies.size(); ++i) {
      const SendOutcome& outcome = (*outcomes)[i];
      if (outcome.status.ok()) history.Stored(bodies[i], outcome.queue, outcome.offset);
    }
  });
}

void ShardTorture::Receive() {
  const std::string& group = groups_[Below(groups_.size())];
  ReceiveCommand command;
  command.max_messages = 1 + static_cast<int32_t>(Below(8));
  command.wait = absl::Milliseconds(Below(300));
  command.invisible_duration = absl::Milliseconds(100 + Below(3000));
  command.auto_renew = Below(4) == 0;
  if (Below(2) == 0) command.attempt_id = absl::StrCat("try-", Below(4));
  world.shard->Receive(world.MakeReceive(topic_, group, command), [this, group, life = life_](absl::StatusOr<std::vector<Delivered>> received) {
    if (!received.ok() || life != life_) return;
    history.Received(group, *received);
    for (const Delivered& message : *received) Consume(group, message);
  });
}

void ShardTorture::Consume(const std::string& group, const Delivered& message) {
  switch (Below(8)) {
    case 0: return;  // forgets it
    case 1:
      world.shard->ChangeInvisible({.client = {.client_id = "consumer"},
                                    .topic = topic_,
                                    .group = group,
                                    .receipt_handle = message.receipt_handle,
                                    .message_id = "",
                                    .invisible_duration = absl::Milliseconds(Below(2000))},
                                   [](const absl::StatusOr<std::string>&) {});
      return;
    case 2: world.shard->ReturnUndelivered(group, {message.receipt_handle}); return;
    default:
      world.shard->Ack({.client = {.client_id = "consumer"}, .topic = topic_, .group = group, .entries = {{message.receipt_handle, ""}}},
                       [this, group, body = ShardWorld::Body(message)](absl::StatusOr<std::vector<absl::Status>> statuses) {
                         if (statuses.ok() && statuses->front().ok()) history.Acknowledged(group, body, world.clock.Now());
                       });
  }
}

}  // namespace fulmar::broker
