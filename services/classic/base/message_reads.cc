#include "services/classic/base/message_reads.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/errors.h"

namespace fulmar::classic {
namespace {

using Outcome = absl::StatusOr<broker::PullOutcome>;

// The first message at or behind the place.
template <class Then>
void ReadFrom(const Core& core, const MessagePlace& place, Then then) {
  broker::PullCommand command;
  command.client.client_id = "mqadmin";
  command.topic = place.topic;
  command.queue = place.queue;
  command.offset = place.offset;
  command.max_messages = 1;
  command.only_looks = true;
  core.shard.Pull(std::move(command), OnLoop<Outcome>(core.loop, std::move(then)));
}

struct Reads {
  const Core& core;
  const std::vector<MessagePlace> places;
  const size_t at_once;
  const std::function<void(size_t, const broker::Delivered*)> take;
  absl::AnyInvocable<void() &&> done;
  std::vector<std::optional<broker::Delivered>> run = {};
  size_t unread = 0;
};

void ReadRunOfPlaces(const std::shared_ptr<Reads>& reads, size_t first) {
  if (first == reads->places.size()) return std::move(reads->done)();
  const size_t count = reads->unread = std::min(reads->at_once, reads->places.size() - first);
  reads->run.assign(count, std::nullopt);
  for (size_t i = 0; i < count; ++i) {
    ReadFrom(reads->core, reads->places[first + i], [reads, first, i](Outcome outcome) {
      if (outcome.ok() && !outcome->messages.empty() && outcome->messages[0].offset == reads->places[first + i].offset)
        reads->run[i] = std::move(outcome->messages[0]);
      if (--reads->unread > 0) return;
      size_t next = first;
      for (const auto& message : reads->run) reads->take(next++, message ? &*message : nullptr);
      ReadRunOfPlaces(reads, next);
    });
  }
}

class Search : public std::enable_shared_from_this<Search> {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<PositionedMessage>) &&>;
  Search(const Core& core, std::vector<std::string> topics, LogPosition position, Done done)
      : core_(core), topics_(std::move(topics)), position_(position), done_(std::move(done)) {}

  void NextQueue() {
    if (!queues_.empty()) {
      range_ = queues_.back();
      queues_.pop_back();
      return Halve();
    }
    if (topics_.empty())
      return std::move(done_)(
          errors::MessageNotFound(absl::StrCat("there is no message with the position ", position_.value)));
    topic_ = std::move(topics_.back());
    topics_.pop_back();
    using State = absl::StatusOr<broker::TopicState>;
    core_.shard.DescribeTopic(topic_, OnLoop<State>(core_.loop, [self = shared_from_this()](const State& topic) {
                                if (topic.ok()) self->queues_ = topic->queues;
                                self->NextQueue();
                              }));
  }

 private:
  // Left are the offsets from min_offset to next_offset, without the latter.
  void Halve() {
    if (range_.min_offset >= range_.next_offset) return NextQueue();
    const int64_t middle = range_.min_offset + (range_.next_offset - range_.min_offset) / 2;
    ReadFrom(core_, {topic_, range_.queue, middle}, [self = shared_from_this(), middle](Outcome outcome) {
      self->Take(middle, outcome.ok() && !outcome->messages.empty() ? &outcome->messages[0] : nullptr);
    });
  }
  void Take(int64_t middle, broker::Delivered* message) {
    if (message != nullptr && message->position == position_)
      return std::move(done_)(PositionedMessage{topic_, std::move(*message)});
    if (message != nullptr && message->position < position_) {
      range_.min_offset = message->offset + 1;
    } else {
      range_.next_offset = middle;
    }
    Halve();
  }

  const Core& core_;
  std::vector<std::string> topics_;
  const LogPosition position_;
  Done done_;
  std::string topic_;
  std::vector<broker::QueueState> queues_;
  broker::QueueState range_;
};

}  // namespace

void ReadMessagesInRuns(const Core& core, std::vector<MessagePlace> places, size_t at_once,
                        std::function<void(size_t, const broker::Delivered*)> take,
                        absl::AnyInvocable<void() &&> done) {
  ReadRunOfPlaces(std::make_shared<Reads>(core, std::move(places), at_once, std::move(take), std::move(done)), 0);
}

void FindByPosition(const Core& core, std::vector<std::string> topics, LogPosition position, Search::Done done) {
  std::make_shared<Search>(core, std::move(topics), position, std::move(done))->NextQueue();
}

int64_t StoredAtMs(const broker::Delivered& message) {
  const absl::StatusOr<broker::MessageView> view = broker::ParseMessageRecord(message.record.view());
  return view.ok() ? view->store_time_ms : 0;
}

}  // namespace fulmar::classic
