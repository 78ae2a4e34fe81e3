#ifndef FULMAR_TOOLS_BENCH_MESSAGES_H_
#define FULMAR_TOOLS_BENCH_MESSAGES_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/common/base/bytes.h"

namespace fulmar::bench {

namespace v2 = apache::rocketmq::v2;

inline constexpr char kSendMessage[] = "/apache.rocketmq.v2.MessagingService/SendMessage";
inline constexpr char kReceiveMessage[] = "/apache.rocketmq.v2.MessagingService/ReceiveMessage";
inline constexpr char kAckMessage[] = "/apache.rocketmq.v2.MessagingService/AckMessage";
inline constexpr char kSyncLiteSubscription[] = "/apache.rocketmq.v2.MessagingService/SyncLiteSubscription";

enum class MessageKind { kNormal, kFifo, kLite, kDelayed };

// The name of a message group or a channel.
std::string GroupName(int64_t group);
// The id of one of many clients, which is the same in every run.
std::string NumberedClient(int64_t number);

// A SendMessage request as bytes; only what differs from one message to the next changes: their ids, the stamps at the beginning of
// their bodies, message groups or delivery times.
class SendTemplate {
 public:
  SendTemplate(const std::string& topic, int messages, int body_bytes, MessageKind kind = MessageKind::kNormal);

  // Of message `i` of the next requests. kFifo, or kLite for its channel; below 10^8.
  void SetGroup(int i, int64_t group);
  // kDelayed; its body is stamped with the same time, since 1970.
  void SetDelivery(int i, absl::Time at);
  // A request with fresh ids; StampOf() of each body answers `stamp`, unless they are delayed.
  std::string Next(absl::Duration stamp);
  // The same without a copy. The next request is made in another buffer, so set all its groups or times anew.
  common::SharedBytes LendNext(absl::Duration stamp);
  // What the ids of its messages begin with; see NumberOf().
  const std::string& id_prefix() const { return id_prefix_; }
  int messages() const { return static_cast<int>(id_places_.size()); }

 private:
  void Refresh(absl::Duration stamp);

  const MessageKind kind_;
  std::vector<std::shared_ptr<std::string>> buffers_;
  std::shared_ptr<std::string> bytes_;  // one of them that is not lent
  std::vector<size_t> id_places_, stamp_places_, group_places_, time_places_;
  const std::string id_prefix_;  // so that two runs differ
  uint64_t next_id_ = 0;
};

// Bodies are at least this long.
inline constexpr int kStampBytes = 16;
// The stamp of a body that a SendTemplate made.
std::optional<absl::Duration> StampOf(std::string_view body);
// How many messages its SendTemplate made before this one. Nothing if it is of another template.
std::optional<uint64_t> NumberOf(std::string_view id, std::string_view id_prefix);

v2::ReceiveMessageRequest ReceiveRequest(const std::string& topic, const std::string& group, int batch, absl::Duration wait,
                                         absl::Duration invisible);
// Subscribes to the channels with numbers from `first` up to, but not including, `end`.
v2::SyncLiteSubscriptionRequest SubscribeRequest(const std::string& topic, const std::string& group, int64_t first, int64_t end);

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_MESSAGES_H_
