#include "services/broker/base/message_bodies.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/held_records.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

absl::StatusOr<common::SharedBytes> Placed(const common::SharedBytes& body, index::QueueId queue, const index::QueueEntry& entry) {
  FULMAR_ASSIGN_OR_RETURN(const HeldMessageRecord held, DecodeHeldMessage(body.view()));
  FULMAR_ASSIGN_OR_RETURN(const MessageView message, ParseMessageRecord(held.message));
  if (message.topic_id != queue.topic_id) {
    return absl::DataLossError(absl::StrCat("held message ", entry.held, " is of topic ", message.topic_id, ", not ", queue.topic_id));
  }
  std::string record(held.message);
  PlaceMessage(record, queue.topic_id, queue.queue, entry.offset, entry.store_time_ms);
  return common::SharedBytes(std::move(record));
}

common::SharedBytes MessageOfCopy(const common::SharedBytes& body) { return body.Sub(kCarriedHeaderBytes, body.size() - kCarriedHeaderBytes); }

LogPosition WhereItLies(const ShardContext& context, const index::QueueEntry& entry) {
  if (entry.held == 0 || entry.copy.value != 0) return entry.record();
  const std::optional<HeldState> held = context.state.held().Find(entry.held);
  return held ? held->body : LogPosition{};
}

void ReadWhereItLies(ShardContext& context, index::QueueId queue, const index::QueueEntry& entry, log::ReplicatedLog::ReadDone done) {
  if (entry.copy.value != 0) {
    return context.log->Read(entry.copy, kCarriedHeaderBytes + entry.length, [done = std::move(done)](absl::StatusOr<common::SharedBytes> body) mutable {
      std::move(done)(body.ok() ? MessageOfCopy(*body) : body);
    });
  }
  if (entry.held == 0) return context.log->Read(entry.position, entry.length, std::move(done));
  const std::optional<HeldState> held = context.state.held().Find(entry.held);
  if (!held || held->body.value == 0) {
    // A damaged index finds nothing either, and readers pass a message that is gone for good.
    absl::Status why = context.state.damage();
    why.Update(absl::NotFoundError(absl::StrCat("held message ", entry.held, " is gone")));
    context.Post([why = std::move(why), done = std::move(done)]() mutable { std::move(done)(why); });
    return;
  }
  context.log->Read(held->body, held->body_bytes, [queue, entry, done = std::move(done)](absl::StatusOr<common::SharedBytes> body) mutable {
    if (!body.ok()) return std::move(done)(std::move(body));
    std::move(done)(Placed(*body, queue, entry));
  });
}

// After a failed read. The message may have been carried, and its segment removed, while the read waited.
void ReadAgainIfMoved(ShardContext& context, index::QueueId queue, int64_t offset, LogPosition lay, const absl::Status& error, log::ReplicatedLog::ReadDone done) {
  const absl::StatusOr<std::vector<index::QueueEntry>> now = context.state.index().Read(queue, offset, offset + 1, 1);
  if (!now.ok()) return std::move(done)(now.status());
  if (now->empty() || WhereItLies(context, now->front()) == lay) return std::move(done)(error);
  ReadMessage(context, queue, now->front(), std::move(done));
}

// Lives as long as the callbacks of its reads.
class ReadOfMany : public std::enable_shared_from_this<ReadOfMany> {
 public:
  ReadOfMany(ShardContext& context, std::vector<MessageToRead> messages, MessagesRead done)
      : context_(context), messages_(std::move(messages)), done_(std::move(done)), tickets_(messages_.size()), open_(messages_.size()) {}

  void Start() {
    for (size_t i = 0; i < tickets_.size(); ++i) {
      MessageToRead& message = messages_[i];
      if (message.entry.held != 0 || message.entry.copy.value != 0) {
        ReadMessage(context_, message.queue, message.entry, EndOf(message));
        continue;
      }
      tickets_[i] = {this, &message};
      context_.log->Read(message.entry.position, message.entry.length, [ticket = std::shared_ptr<Ticket>(shared_from_this(), &tickets_[i])](Body&& body) {
        ticket->all->OnPlain(*ticket->message, std::move(body));
      });
    }
  }

 private:
  using Body = absl::StatusOr<common::SharedBytes>;
  // A callback that holds nothing but a pointer to this is small enough to need no allocation.
  struct Ticket {
    ReadOfMany* all;
    MessageToRead* message;
  };

  void OnPlain(MessageToRead& message, Body&& body) {
    if (body.ok()) return End(message, std::move(body));
    ReadAgainIfMoved(context_, message.queue, message.entry.offset, message.entry.position, body.status(), EndOf(message));
  }
  log::ReplicatedLog::ReadDone EndOf(MessageToRead& message) {
    return [self = shared_from_this(), &message](Body&& body) { self->End(message, std::move(body)); };
  }
  void End(MessageToRead& message, Body&& body) {
    message.body = std::move(body);
    if (--open_ == 0) std::move(done_)(std::move(messages_));
  }

  ShardContext& context_;
  std::vector<MessageToRead> messages_;
  MessagesRead done_;
  std::vector<Ticket> tickets_;
  size_t open_;
};

}  // namespace

std::optional<common::SharedBytes> TryReadMessage(ShardContext& context, index::QueueId queue, const index::QueueEntry& entry) {
  if (entry.copy.value != 0) {
    const std::optional<common::SharedBytes> copy = context.log->TryRead(entry.copy);
    return copy ? std::optional(MessageOfCopy(*copy)) : std::nullopt;
  }
  if (entry.held == 0) return context.log->TryRead(entry.position, entry.length);
  const std::optional<HeldState> held = context.state.held().Find(entry.held);
  if (!held || held->body.value == 0) return std::nullopt;
  const std::optional<common::SharedBytes> body = context.log->TryRead(held->body);
  if (!body) return std::nullopt;
  absl::StatusOr<common::SharedBytes> placed = Placed(*body, queue, entry);
  if (!placed.ok()) return std::nullopt;
  return *std::move(placed);
}

uint64_t SizeOfMessage(const ShardContext& context, const index::QueueEntry& entry) {
  if (entry.held == 0 || entry.copy.value != 0) return entry.length;
  const std::optional<HeldState> held = context.state.held().Find(entry.held);
  return held ? held->body_bytes : 0;
}

void ReadMessage(ShardContext& context, index::QueueId queue, const index::QueueEntry& entry, log::ReplicatedLog::ReadDone done) {
  ReadWhereItLies(context, queue, entry, [&context, queue, entry, lay = WhereItLies(context, entry), done = std::move(done)](absl::StatusOr<common::SharedBytes> body) mutable {
    if (body.ok()) return std::move(done)(std::move(body));
    ReadAgainIfMoved(context, queue, entry.offset, lay, body.status(), std::move(done));
  });
}

void ReadMessages(ShardContext& context, std::vector<MessageToRead> messages, MessagesRead done) {
  std::make_shared<ReadOfMany>(context, std::move(messages), std::move(done))->Start();
}

}  // namespace fulmar::broker
