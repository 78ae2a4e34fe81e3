#include "services/broker/send/send_turns.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/send/placement.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

constexpr uint64_t kWorkOfPlain = 1, kWorkInGroup = 3, kWorkOfHeld = 8;
constexpr uint64_t kWorkOfKeyInRun = 3, kWorkOfSingleKey = 12;  // in addition (state/dedup/dedup_index.h)
// The topics that have costly messages in the log's queue share so much work. Other topics' sends wait for it.
constexpr uint64_t kWorkInLog = 32'768, kSmallestShare = 512;
// Smaller sends of plain messages go straight to the log, because a turn would add much to their cost.
constexpr size_t kPlainTakeTurnsFrom = 256;
constexpr uint64_t kMostWorkAhead = 1'000'000;

}  // namespace

uint64_t SendTurns::WorkOfMessage(const Topic& topic, const SendCommand& command) const {
  uint64_t work = kWorkOfPlain;
  if (command.type == sent_as::kDelay || command.type == sent_as::kTransaction) {
    work = kWorkOfHeld;
  } else if (command.type == sent_as::kFifo || command.type == sent_as::kLite ||
             topic.definition.type == index::TopicType::kFifo) {
    work = kWorkInGroup;
  }
  if (topic.definition.dedup_window == absl::ZeroDuration()) return work;
  return work + (context_.state.dedup().has_singles() ? kWorkOfSingleKey : kWorkOfKeyInRun);
}

// One send may go beyond the share.
bool SendTurns::HasRoom(const Line& line) const {
  return line.admitted_work < std::max(kSmallestShare, kWorkInLog / lines_.size());
}

// The lines have equal shares, so each other one does as much work meanwhile, unless it has less.
uint64_t SendTurns::WorkAhead(const Line& line) const {
  return std::min(waiting_work_, line.waiting_work * lines_.size());
}

void SendTurns::Enter(Topic& topic, SendCommand&& command, Answer done) {
  const auto line = lines_.find(topic.definition.topic_id);
  if (line == lines_.end() || (line->second.waiting.empty() && HasRoom(line->second)))
    return Admit(topic, std::move(command), std::move(done));
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size();
  const bool has_room = waiting_bytes_ + bytes <= static_cast<uint64_t>(context_.options.log.max_pending_bytes);
  if (!has_room || WorkAhead(line->second) > kMostWorkAhead) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(errors::TooManyRequests(absl::StrCat(
        "topic '", command.topic, "' gets messages faster than shard '", context_.options.name, "' can store them: ",
        has_room ? "about a second of work waits for its" : absl::StrCat(waiting_bytes_, " bytes wait for their"),
        " turn; send again later")));
  }
  const uint64_t work = command.messages.size() * WorkOfMessage(topic, command);
  waiting_bytes_ += bytes;
  waiting_work_ += work;
  line->second.waiting_work += work;
  line->second.waiting.push_back({std::move(command), std::move(done), bytes, work});
}

void SendTurns::Admit(Topic& topic, SendCommand&& command, Answer done) {
  const uint64_t of_message = WorkOfMessage(topic, command);
  if (of_message == kWorkOfPlain && command.messages.size() < kPlainTakeTurnsFrom)
    return resume_(topic, std::move(command), std::move(done));
  const uint32_t topic_id = topic.definition.topic_id;
  const uint64_t work = command.messages.size() * of_message;
  const bool may_be_repeat = topic.definition.dedup_window != absl::ZeroDuration();
  const uint64_t with_this = lines_[topic_id].admitted_work += work;
  resume_(topic, std::move(command),
          [this, topic_id, work, done = std::move(done)](absl::StatusOr<std::vector<SendOutcome>> answer) mutable {
            lines_.at(topic_id).admitted_work -= work;
            Tend(topic_id);
            std::move(done)(std::move(answer));
          });
  if (!may_be_repeat) return;
  // Repeats are answered at once, but their look-ups are work. It counts until the thread has done what waits now.
  Line& line = lines_[topic_id];
  if (line.admitted_work >= with_this) return;
  line.admitted_work += work;
  context_.Post([this, topic_id, work] {
    lines_.at(topic_id).admitted_work -= work;
    Tend(topic_id);
  });
}

void SendTurns::Tend(uint32_t topic_id) {
  const auto found = lines_.find(topic_id);
  if (found == lines_.end() || found->second.posted) return;
  Line& line = found->second;
  if (line.waiting.empty()) {
    if (line.admitted_work == 0) lines_.erase(found);
  } else if (HasRoom(line)) {
    line.posted = true;
    context_.Post([this, topic_id] { Next(topic_id); });
  }
}

void SendTurns::Next(uint32_t topic_id) {
  Line& line = lines_.at(topic_id);
  line.posted = false;
  if (!line.waiting.empty()) {
    Waiting next = std::move(line.waiting.front());
    line.waiting.pop_front();
    waiting_bytes_ -= next.bytes;
    waiting_work_ -= next.work;
    line.waiting_work -= next.work;
    if (Topic* const topic = context_.state.FindTopic(topic_id); topic != nullptr && !topic->deleting) {
      Admit(*topic, std::move(next.command), std::move(next.done));
    } else {
      std::move(next.done)(errors::TopicNotFound(absl::StrCat("topic '", next.command.topic, "' was deleted")));
    }
  }
  Tend(topic_id);
}

void SendTurns::Stop(const absl::Status& why) {
  std::vector<Waiting> ended;
  for (auto& [topic_id, line] : lines_) {
    for (Waiting& waiting : std::exchange(line.waiting, {})) ended.push_back(std::move(waiting));
    line.waiting_work = 0;
  }
  waiting_bytes_ = waiting_work_ = 0;
  for (Waiting& waiting : ended) std::move(waiting.done)(why);
}

}  // namespace fulmar::broker
