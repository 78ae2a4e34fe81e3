#ifndef FULMAR_ARCHIVE_ARCHIVE_CALLS_H_
#define FULMAR_ARCHIVE_ARCHIVE_CALLS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/notification.h"
#include "absl/time/time.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/archive/place.h"
#include "services/client/protocol/rpc.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"

namespace fulmar::archive {

template <class T>
using Done = absl::AnyInvocable<void(absl::StatusOr<T>) &&>;

struct Pulled {
  std::vector<pb::Message> messages;
  int64_t next = 0;                 // where to go on; messages that the filter leaves out are passed over
  std::string topic_key;            // see Place; never empty
  int64_t gone = 0;                 // offsets that were passed over because their messages are deleted
  std::vector<std::string> shards;  // all that hold the topic
};

inline bool TakesAll(const pb::FilterExpression& filter) {
  return filter.type() == pb::TAG && filter.expression() == "*";
}

// Calls to the servers, as one client of theirs.
// Borrows: `executor`. Threads: the executor's, where the answers come, too.
// Errors:  NotFound, InvalidArgument and PermissionDenied say that another try will not help.
class ArchiveCalls {
 public:
  struct Options {
    client::internal::Dialer dialer;
    std::string group;
  };
  // Adds the archive's client id and timeout. Errors: InvalidArgument.
  static absl::StatusOr<Options> OptionsFor(client::ConnectionOptions connection, std::string group);

  ArchiveCalls(Options options, common::Executor& executor);
  // Ends all calls. Their answers are posted before it returns.
  void Close() { rpc_.Stop(); }

  // The queues of the topic, which the server may create for this. The next call asks the next endpoint when this one
  // did not answer.
  void Queues(const std::string& topic, Done<std::vector<pb::MessageQueue>> done);
  // The same, but creates no topic.
  void ExistingQueues(const std::string& topic, Done<std::vector<pb::MessageQueue>> done);
  void Pull(const pb::MessageQueue& queue, const pb::FilterExpression& filter, int64_t offset, int32_t max,
            absl::Duration wait, Done<Pulled> done);
  // The first message from `offset` on, whatever the group's state and quota. An empty filter takes all.
  void Look(const pb::MessageQueue& queue, const pb::FilterExpression& filter, int64_t offset, Done<Pulled> done);
  void Offset(const pb::MessageQueue& queue, pb::QueryOffsetPolicy which, Done<int64_t> done);
  // From which on all messages were stored after this time.
  void OffsetAfter(const pb::MessageQueue& queue, int64_t time_ms, Done<int64_t> done);
  // Tells the server how far the group is, which shows its lag and lets topics with the overflow policy `archive` drop.
  void SaveOffset(const pb::MessageQueue& queue, int64_t offset, Done<pb::UpdateOffsetResponse> done);
  // A transactional message is committed at once. Returns the message's id.
  void Send(const pb::MessageQueue& queue, pb::Message message, Done<std::string> done);
  // Lets the server create the group, as it does for any consumer of this topic.
  void MakeGroup(const std::string& topic);
  // Joins the group under a name by which `fulmarctl cluster status` knows a stalled archive; repeat it every few
  // seconds.
  void SayStalled();
  void SayRecovered();

 private:
  const std::string& endpoint() const;
  // Runs `start(answer)` on the library's thread, and brings the answer to the executor.
  template <class T, class Start>
  void Ask(Done<T> done, Start start);
  template <class Response, class Request>
  void Call(const std::string& address, const char* method, const Request& request, Done<Response> done,
            const std::string& client_id = "");
  void StartPull(pb::PullMessageRequest request, absl::Duration wait, Done<Pulled> done);
  void QueryOffset(const pb::QueryOffsetRequest& request, Done<int64_t> done);

  const std::string group_;
  common::Executor& executor_;
  size_t endpoint_ = 0;
  client::internal::Rpc rpc_;
};

// Passes an error on to `done`, and a value to `then(value, done)`.
template <class T, class Result, class F>
Done<T> Then(Done<Result> done, F then) {
  return [done = std::move(done), then = std::move(then)](absl::StatusOr<T> answer) mutable {
    if (!answer.ok()) return std::move(done)(answer.status());
    then(*std::move(answer), std::move(done));
  };
}

// The answer of a call, for commands that have nothing else to do. Not on the executor's thread.
template <class T, class F>
absl::StatusOr<T> WaitFor(common::Executor& executor, F ask) {
  absl::Notification answered;
  absl::StatusOr<T> answer;
  executor.Post([&] {
    ask(Done<T>([&](absl::StatusOr<T> said) {
      answer = std::move(said);
      answered.Notify();
    }));
  });
  answered.WaitForNotification();
  return answer;
}

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_ARCHIVE_CALLS_H_
