#include "services/classic/base/message_reads.h"

#include <memory>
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
  const std::function<void(size_t, const broker::Delivered*)> take;
  absl::AnyInvocable<void() &&> done;
};

void ReadNext(std::shared_ptr<Reads> reads, size_t next) {
  if (next == reads->places.size()) return std::move(reads->done)();
  const Core& core = reads->core;
  const MessagePlace& place = reads->places[next];
  ReadFrom(core, place, [reads = std::move(reads), next](const Outcome& outcome) mutable {
    const bool is_there =
        outcome.ok() && !outcome->messages.empty() && outcome->messages[0].offset == reads->places[next].offset;
    reads->take(next, is_there ? &outcome->messages[0] : nullptr);
    ReadNext(std::move(reads), next + 1);
  });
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

void ReadMessages(const Core& core, std::vector<MessagePlace> places,
                  std::function<void(size_t, const broker::Delivered*)> take, absl::AnyInvocable<void() &&> done) {
  ReadNext(std::shared_ptr<Reads>(new Reads{core, std::move(places), std::move(take), std::move(done)}), 0);
}

void FindByPosition(const Core& core, std::vector<std::string> topics, LogPosition position, Search::Done done) {
  std::make_shared<Search>(core, std::move(topics), position, std::move(done))->NextQueue();
}

int64_t StoredAtMs(const broker::Delivered& message) {
  const absl::StatusOr<broker::MessageView> view = broker::ParseMessageRecord(message.record.view());
  return view.ok() ? view->store_time_ms : 0;
}

}  // namespace fulmar::classic
