#include "services/broker/send/send_turns.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/send/placement.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

// The topics that have costly messages in the log's queue share about a fifth of a second of work.
constexpr size_t kCostlyMessages = 8192, kSmallestShare = 128;

bool IsCostlySend(const index::TopicDefinition& topic, const SendCommand& command) {
  const bool is_plain = command.type == sent_as::kNormal || command.type == sent_as::kPriority;
  return !is_plain || topic.type == index::TopicType::kFifo || topic.dedup_window > absl::ZeroDuration();
}

}  // namespace

// One send may go beyond the share.
bool SendTurns::HasRoom(const Line& line) const {
  return line.messages < std::max(kSmallestShare, kCostlyMessages / lines_.size());
}

void SendTurns::Enter(Topic& topic, SendCommand&& command, Answer done) {
  const auto line = lines_.find(topic.definition.topic_id);
  if (line == lines_.end() || (line->second.waiting.empty() && HasRoom(line->second)))
    return Admit(topic, std::move(command), std::move(done));
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size();
  if (waiting_bytes_ + bytes > static_cast<uint64_t>(context_.options.log.max_pending_bytes)) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(errors::TooManyRequests(
        absl::StrCat("topic '", command.topic, "' gets messages faster than shard '", context_.options.name,
                     "' can store them: ", waiting_bytes_, " bytes wait for their turn; send again later")));
  }
  waiting_bytes_ += bytes;
  line->second.waiting.push_back({std::move(command), std::move(done), bytes});
}

void SendTurns::Admit(Topic& topic, SendCommand&& command, Answer done) {
  if (!IsCostlySend(topic.definition, command)) return resume_(topic, std::move(command), std::move(done));
  const uint32_t topic_id = topic.definition.topic_id;
  const size_t messages = command.messages.size();
  lines_[topic_id].messages += messages;
  resume_(topic, std::move(command),
          [this, topic_id, messages, done = std::move(done)](absl::StatusOr<std::vector<SendOutcome>> answer) mutable {
            lines_.at(topic_id).messages -= messages;
            Tend(topic_id);
            std::move(done)(std::move(answer));
          });
}

void SendTurns::Tend(uint32_t topic_id) {
  const auto found = lines_.find(topic_id);
  if (found == lines_.end() || found->second.posted) return;
  Line& line = found->second;
  if (line.waiting.empty()) {
    if (line.messages == 0) lines_.erase(found);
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
  }
  waiting_bytes_ = 0;
  for (Waiting& waiting : ended) std::move(waiting.done)(why);
}

}  // namespace fulmar::broker
