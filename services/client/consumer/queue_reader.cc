#include "services/client/consumer/queue_reader.h"

namespace fulmar::client::internal {

void QueueReader::FetchAhead() {
  const Place at = session_.routes().Resolve({options_.topic, queue_.shard});
  if (at.address != at_.address) session_.Cancel(call_);
  if (call_ != 0 || has_messages()) return;
  at_ = at;
  if (!position_ && !options_.group.empty()) {
    call_ = session_.control().LoadOffset(at, queue_.id, [this](const Result<int64_t>& offset) {
      if (offset.ok() && !position_) position_ = committed_ = *offset;
      End(offset.status());
    });
    return;
  }
  // It does not wait while it has to learn whether an error has passed, or which topic has this name now.
  const Fetch fetch{at, options_.filter, options_.max_messages, error_.ok() && topic_key_ ? kLongPoll : Duration(0)};
  const auto answered = [this, from = position_](Result<Pulled> pulled) {
    if (pulled.ok() && from == position_) OnPulled(std::move(*pulled));
    End(pulled.status());
  };
  call_ = session_.control().Pull(fetch, queue_.id, position_.value_or(0), answered);
}

void QueueReader::OnPulled(Pulled pulled) {
  const std::string known = topic_key_.value_or("");
  topic_key_ = pulled.topic_key.empty() ? known : pulled.topic_key;
  if (!known.empty() && known != topic_key_) {
    session_.logger().Report("a queue is read from its beginning",
                             {Code::kNotFound, "topic '" + options_.topic + "' was deleted and created again"});
    position_ = 0;  // not the group's position, which may have been committed for the old topic
    committed_.reset();
    return;
  }
  ahead_ = std::move(pulled);
  if (!has_messages()) position_ = ahead_.next_offset;
}

void QueueReader::End(const Status& status) {
  error_ = status.code() == Code::kClosed ? Status() : status;  // it has cancelled the call itself
  failures_ = error_.ok() ? 0 : failures_ + 1;
  if (IsTransient(error_)) session_.logger().Report("cannot pull", error_);
  session_.routes().Suspect(at_, error_);
  session_.loop().At(error_.ok() ? Now() : After(Backoff(failures_)), [this] {
    call_ = 0;
    on_change_();
  });
}

std::vector<ReceivedMessage> QueueReader::Take() {
  position_ = ahead_.next_offset;
  session_.statistics().received += ahead_.messages.size();
  return std::exchange(ahead_.messages, {});
}

void QueueReader::Seek(int64_t offset) {
  position_ = offset;
  committed_.reset();
  topic_key_.reset();
  ahead_ = {};
  session_.Cancel(call_);
}

}  // namespace fulmar::client::internal
