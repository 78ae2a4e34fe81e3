#include "services/broker/held/held_ends.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

absl::Status ClientError(const absl::Status& status) {
  if (absl::IsResourceExhausted(status)) return errors::TooManyRequests(status.message());
  if (absl::IsDataLoss(status)) return errors::InternalServerError(absl::StrCat("the storage of this shard failed: ", status.message()));
  return errors::HaNotAvailable(status.message());
}

}  // namespace

void HeldEnds::With(int64_t id, Task task) {
  auto [it, free] = busy_.try_emplace(id);
  if (!free) return it->second.push_back(std::move(task));
  std::move(task)(Turn(*this, id));
}

std::optional<HeldEnds::Turn> HeldEnds::TryTake(int64_t id) {
  if (!busy_.try_emplace(id).second) return std::nullopt;
  return Turn(*this, id);
}

void HeldEnds::End(int64_t id) {
  const auto it = busy_.find(id);
  if (it == busy_.end()) return;
  if (it->second.empty()) {
    busy_.erase(it);
    return;
  }
  // Not from inside the one that ends: its callbacks come first.
  Task next = std::move(it->second.front());
  it->second.erase(it->second.begin());
  context_.Post([this, id, life = life_.watch(), next = std::move(next)]() mutable {
    if (life.is_over()) return std::move(next)(errors::HaNotAvailable("the shard does not lead any more"));
    std::move(next)(Turn(*this, id));
  });
}

void HeldEnds::Clear(const absl::Status& why) {
  life_.Renew();
  for (auto& [id, waiting] : std::exchange(busy_, {})) {
    for (Task& task : waiting) std::move(task)(why);
  }
}

void HeldEnds::Append(Turn turn, log::RecordType type, std::string body, Done done) {
  context_.log->Append(type, std::move(body), log::Durability::kSync, log::AppendClass::kInternal,
                       [turn = std::move(turn), done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         std::move(done)(place.ok() ? absl::OkStatus() : ClientError(place.status()));
                       });
}

Topic* HeldEnds::TopicOf(const HeldState& state) const {
  Topic* const topic = context_.state.FindStoredTopic(state.topic_id);
  return topic == nullptr || topic->deleting ? nullptr : topic;
}

void HeldEnds::Release(Turn turn, const HeldState& state, Done done) {
  if (TopicOf(state) == nullptr) {
    Done gone = [done = std::move(done)](const absl::Status& dropped) mutable {
      std::move(done)(dropped.ok() ? errors::TopicNotFound("the topic was deleted") : dropped);
    };
    return Drop(std::move(turn), state, DropReason::kTopicDeleted, std::move(gone));
  }
  std::vector<Waiting> one;
  one.push_back({std::move(turn), state});
  AppendReleases(std::move(one), std::move(done));
}

void HeldEnds::ReleaseAll(std::vector<Waiting> messages, Done done) {
  struct Appends {
    Done done;
    size_t open = 1;  // the releases, which come last
    absl::Status status = {};
  };
  const auto appends = std::make_shared<Appends>(std::move(done));
  const auto end_one = [appends](const absl::Status& status) {
    appends->status.Update(status);
    if (--appends->open == 0) std::move(appends->done)(appends->status);
  };
  std::vector<Waiting> released;
  released.reserve(messages.size());
  for (Waiting& message : messages) {
    if (TopicOf(message.state) != nullptr) {
      released.push_back(std::move(message));
      continue;
    }
    ++appends->open;
    Drop(std::move(message.turn), message.state, DropReason::kTopicDeleted, end_one);
  }
  if (released.empty()) return end_one(absl::OkStatus());
  AppendReleases(std::move(released), end_one);
}

void HeldEnds::AppendReleases(std::vector<Waiting> messages, Done done) {
  uint64_t bytes = 0;
  for (const Waiting& message : messages) bytes += HeldReleased{.key_hash = message.state.key_hash}.bytes();
  // Asked first, so that what is refused at once takes no offset.
  if (absl::Status status = context_.log->CanAppend(bytes, log::AppendClass::kUser); !status.ok()) return std::move(done)(ClientError(status));
  context_.last_store_ms = std::max(context_.last_store_ms, absl::ToUnixMillis(context_.env.clock.Now()));
  const bool packed = context_.state.format_version() >= kFormatWithSafeDefaults;
  struct Given {
    Turn turn;
    HeldReleased record;
  };
  std::vector<Given> given;
  given.reserve(messages.size());
  for (auto& [turn, state] : messages) {
    Topic& topic = *TopicOf(state);
    const int64_t id = turn.id();
    const int32_t chosen = context_.state.held().ChoiceOf(id, state).queue;
    Queue& queue = *topic.queues[(chosen >= 0 ? static_cast<size_t>(chosen) : topic.next_queue++) % topic.open_queues()];
    given.push_back({std::move(turn),
                     {.kind = state.kind,
                      .topic_id = state.topic_id,
                      .queue = queue.id.queue,
                      .tag_hash = state.tag_hash,
                      .message_bytes = state.body_bytes - static_cast<uint32_t>(kHeldHeaderBytes),
                      .id = id,
                      .offset = queue.projected++,
                      .store_time_ms = context_.last_store_ms,
                      .packed = packed,
                      .key_hash = state.key_hash}});
  }
  std::string body;
  // The elements stay where they are when the callback takes the vector.
  const auto size_of = [all = given.data()](size_t i) { return all[i].record.bytes(); };
  const auto write = [&body, all = given.data()](size_t i, char* out) {
    body.clear();
    AppendHeldReleased(all[i].record, body);
    std::ranges::copy(body, out);
  };
  const log::RecordRun run{.type = log::RecordType::kHeldReleased, .count = given.size(), .body_bytes = bytes, .size_of = size_of, .write = write};
  context_.log->AppendRun(run, log::Durability::kSync, log::AppendClass::kUser,
                          [&context = context_, given = std::move(given), term = context_.term,
                           done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                            if (place.ok()) {
                              Trace::Batch trace(context.trace, TraceKind::kReleased, "", "");
                              for (const Given& one : given) trace.Add({one.record.topic_id, -1}, one.record.id);
                            } else if (context.term == term) {
                              for (const Given& one : given) context.state.TakeBack({one.record.topic_id, one.record.queue}, one.record.offset);
                            }
                            std::move(done)(place.ok() ? absl::OkStatus() : ClientError(place.status()));
                          });
}

void HeldEnds::Drop(Turn turn, const HeldState& state, DropReason reason, Done done) {
  const HeldDropped dropped{.kind = state.kind, .reason = reason, .topic_id = state.topic_id, .id = turn.id()};
  Append(std::move(turn), log::RecordType::kHeldDropped, EncodeHeldDropped(dropped), [this, dropped, done = std::move(done)](absl::Status status) mutable {
    if (status.ok() && dropped.reason != DropReason::kTopicDeleted) {
      const TraceKind what = dropped.reason == DropReason::kRecalled ? TraceKind::kRecalled : TraceKind::kRolledBack;
      context_.trace.Add(what, {dropped.topic_id, -1}, dropped.id, 0, "", "");
    }
    std::move(done)(std::move(status));
  });
}

void HeldEnds::Update(Turn turn, const HeldUpdated& updated, Done done) {
  Append(std::move(turn), log::RecordType::kHeldUpdated, EncodeHeldUpdated(updated), std::move(done));
}

void HeldEnds::Carry(Turn turn, const HeldState& state, Done done) {
  context_.log->Read(state.body, state.body_bytes, [this, turn = std::move(turn), state, done = std::move(done)](absl::StatusOr<common::SharedBytes> body) mutable {
    absl::StatusOr<HeldMessageRecord> record = body.ok() ? DecodeHeldMessage(body->view()) : body.status();
    if (!record.ok()) {
      FULMAR_LOG_EVERY(absl::Seconds(10), kError, "held_message_unreadable",
                       {{"shard", context_.options.name}, {"id", turn.id()}, {"position", state.body.value}, {"error", record.status()}});
      return std::move(done)(record.status());
    }
    record->id = turn.id();
    record->released = state.stage == HeldStage::kReleased;
    record->parked = state.parked;
    record->checks = state.checks;
    record->due_ms = state.due_ms;
    Append(std::move(turn), log::RecordType::kHeldMessage, EncodeHeldMessage(*record), std::move(done));
  });
}

}  // namespace fulmar::broker
