#include "services/archive/replay.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/common/base/status.h"

namespace fulmar::archive {
namespace {

constexpr int kTries = 5;
constexpr absl::Duration kSendAgain = absl::Seconds(1), kNap = absl::Milliseconds(100),
                         kBetweenReports = absl::Seconds(5);

absl::Status Sleep(absl::Duration time, const std::atomic<bool>& stop) {
  for (; time > absl::ZeroDuration() && !stop; time -= kNap) absl::SleepFor(std::min(time, kNap));
  return stop ? absl::CancelledError("interrupted") : absl::OkStatus();
}

class Sender {
 public:
  Sender(const ReplayOptions& options, ArchiveCalls& calls, common::Executor& executor)
      : options_(options), calls_(calls), executor_(executor) {}

  absl::Status Open() {
    return WithTries([] { return absl::OkStatus(); });
  }
  // The only type that the topic takes; NORMAL if it takes several.
  pb::MessageType type() const { return type_; }

  absl::Status Send(pb::Message message) {
    pb::SystemProperties& system = *message.mutable_system_properties();
    if (type_ == pb::LITE) {
      system.set_lite_topic(system.message_group());
      system.clear_message_group();
    }
    system.set_message_type(system.has_message_group() ? pb::FIFO : type_);
    if (system.message_type() == pb::DELAY)
      system.mutable_delivery_timestamp()->set_seconds(absl::ToUnixSeconds(absl::Now()));
    absl::Status sent = WithTries([&] {
      const pb::MessageQueue& queue = queues_[next_++ % queues_.size()];
      return WaitFor<std::string>(executor_, [&](auto done) { calls_.Send(queue, message, std::move(done)); }).status();
    });
    return sent.ok() ? sent : Annotate(sent, absl::StrCat("message ", system.message_id()));
  }

 private:
  absl::Status WithTries(const std::function<absl::Status()>& call) {
    for (int tried = 1;; ++tried) {
      absl::Status status = queues_.empty() ? FindQueues() : absl::OkStatus();
      if (status.ok()) status = call();
      if (!absl::IsUnavailable(status) || tried == kTries) return status;
      queues_.clear();
      FULMAR_RETURN_IF_ERROR(Sleep(kSendAgain, *options_.stop));
    }
  }

  absl::Status FindQueues() {
    FULMAR_ASSIGN_OR_RETURN(queues_, WaitFor<std::vector<pb::MessageQueue>>(executor_, [this](auto done) {
                              calls_.Queues(options_.to, std::move(done));
                            }));
    type_ = queues_.front().accept_message_types_size() == 1 ? queues_.front().accept_message_types(0) : pb::NORMAL;
    return absl::OkStatus();
  }

  const ReplayOptions& options_;
  ArchiveCalls& calls_;
  common::Executor& executor_;
  std::vector<pb::MessageQueue> queues_;
  pb::MessageType type_ = pb::NORMAL;
  size_t next_ = 0;
};

}  // namespace

Replayed Replay(const ReplayOptions& options, ArchiveStore& store, ArchiveCalls& calls, common::Executor& executor,
                common::Clock& clock) {
  Sender sender(options, calls, executor);
  Replayed replayed{.rest = options.rows, .end = sender.Open()};
  if (!replayed.end.ok()) return replayed;
  replayed.rest.with_priority = sender.type() == pb::PRIORITY;
  const absl::Duration begun = clock.Steady();
  absl::Duration reported = begun;
  replayed.end = store.Read(replayed.rest, [&](pb::Message message) -> absl::Status {
    const absl::Duration due = options.rate > 0 ? begun + absl::Seconds(replayed.messages) / options.rate : begun;
    FULMAR_RETURN_IF_ERROR(Sleep(due - clock.Steady(), *options.stop));
    FULMAR_RETURN_IF_ERROR(sender.Send(std::move(message)));
    ++replayed.messages;
    if (clock.Steady() >= reported + kBetweenReports) {
      reported = clock.Steady();
      options.progress(replayed.messages);
    }
    return absl::OkStatus();
  });
  return replayed;
}

}  // namespace fulmar::archive
