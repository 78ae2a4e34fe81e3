#ifndef FULMAR_CLASSIC_MESSAGE_READS_H_
#define FULMAR_CLASSIC_MESSAGE_READS_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/classic/base/calls.h"

// Reads single messages of queues, for tools. Nothing moves on by it. On the loop, and so are all callbacks.
namespace fulmar::classic {

struct MessagePlace {
  std::string topic;
  int32_t queue = 0;
  int64_t offset = 0;
};

// Reads what lies at these places in runs of `at_once`, so that only so many bodies are in memory. `take` gets the
// number of each place, in their order, and its message; null: there is none any more.
void ReadMessagesInRuns(const Core& core, std::vector<MessagePlace> places, size_t at_once,
                        std::function<void(size_t, const broker::Delivered*)> take, absl::AnyInvocable<void() &&> done);
// The same for messages whose sizes nobody knows.
inline void ReadMessages(const Core& core, std::vector<MessagePlace> places,
                         std::function<void(size_t, const broker::Delivered*)> take,
                         absl::AnyInvocable<void() &&> done) {
  ReadMessagesInRuns(core, std::move(places), 1, std::move(take), std::move(done));
}

// The one message of these topics with this Delivered::position. Positions grow with the offsets of each queue, so each
// queue takes as many reads as its length has bits. Errors: MessageNotFound.
struct PositionedMessage {
  std::string topic;
  broker::Delivered message;
};
void FindByPosition(const Core& core, std::vector<std::string> topics, LogPosition position,
                    absl::AnyInvocable<void(absl::StatusOr<PositionedMessage>) &&> done);

// When the message was stored in its queue, in ms since 1970.
int64_t StoredAtMs(const broker::Delivered& message);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_MESSAGE_READS_H_
