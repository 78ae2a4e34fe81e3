#ifndef FULMAR_CLASSIC_PROPERTIES_H_
#define FULMAR_CLASSIC_PROPERTIES_H_

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace fulmar::classic {

// The properties of a message travel as text: name 0x01 value 0x02 name 0x01 value 0x02 ... Some clients leave out the
// last 0x02.
inline constexpr size_t kMaxPropertyBytes = 32767;

struct Property {
  std::string_view name, value;
  friend bool operator==(const Property&, const Property&) = default;
};

// In order of arrival. Pairs without a name or a value are left out. Views into `text`.
std::vector<Property> ParseProperties(std::string_view text);
// The same into a list whose memory is used again.
void ParseProperties(std::string_view text, std::vector<Property>& properties);
// Empty: absent. Of a repeated name the last value counts.
std::string_view FindProperty(const std::vector<Property>& properties, std::string_view name);
// Whether the properties make it a half message.
bool IsHalf(const std::vector<Property>& properties);
void AppendProperty(std::string& text, std::string_view name, std::string_view value);

// Names that have a meaning for clients or for us.
namespace property {
inline constexpr std::string_view kUniqueKey = "UNIQ_KEY";  // the message id
inline constexpr std::string_view kTags = "TAGS";
inline constexpr std::string_view kKeys = "KEYS";  // separated by spaces
inline constexpr std::string_view kWait = "WAIT";
inline constexpr std::string_view kDelayLevel = "DELAY";
inline constexpr std::string_view kTimerDelaySeconds = "TIMER_DELAY_SEC";
inline constexpr std::string_view kTimerDelayMs = "TIMER_DELAY_MS";
inline constexpr std::string_view kTimerDeliverMs = "TIMER_DELIVER_MS";
inline constexpr std::string_view kOnsDeliverMs = "__STARTDELIVERTIME";  // ons-client's name for the same
inline constexpr std::string_view kTimerOutMs = "TIMER_OUT_MS";     // of a delivered message: when its timer was due
inline constexpr std::string_view kWaitedMs = "FULMAR_DELAYED_MS";  // beside that: the delay that it has waited for
inline constexpr std::string_view kMessageGroup = "__SHARDINGKEY";
inline constexpr std::string_view kGoMessageGroup = "SHARDING_KEY";  // the Go client's name for the same
inline constexpr std::string_view kChannel = "__LITE_TOPIC";
inline constexpr std::string_view kLightQueues = "INNER_MULTI_DISPATCH";  // RocketMQ repeats a channel there
inline constexpr std::string_view kPriority = "_SYS_MSG_PRIORITY_";
inline constexpr std::string_view kHalf = "TRAN_MSG";
// Consumers take the id of a transaction from a message that has kHalf. They ignore the case of its value, and
// producers write "true". So this spelling shows that a message was delivered, and is no half one when it is sent on.
inline constexpr std::string_view kHalfWhenDelivered = "True";
inline constexpr std::string_view kProducerGroup = "PGROUP";
inline constexpr std::string_view kCheckAfterSeconds = "CHECK_IMMUNITY_TIME_IN_SECONDS";
inline constexpr std::string_view kTransactionId = "__transactionId__";
inline constexpr std::string_view kCluster = "CLUSTER";
inline constexpr std::string_view kCorrelationId = "CORRELATION_ID";
inline constexpr std::string_view kReplyToClient = "REPLY_TO_CLIENT";
inline constexpr std::string_view kRetryTopic = "RETRY_TOPIC";
inline constexpr std::string_view kOriginMessageId = "ORIGIN_MESSAGE_ID";
inline constexpr std::string_view kMirrored = "FULMAR_MIRRORED";  // where `fulmar mirror` has copied it from
}  // namespace property

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_PROPERTIES_H_
