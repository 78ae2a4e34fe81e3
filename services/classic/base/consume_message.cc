#include "services/classic/base/consume_message.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "services/broker/state/channels/message_channel.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/message_retries.h"
#include "services/classic/base/record_convert.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"
#include "services/common/encoding/gunzip.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/monitoring/log.h"
#include "services/index/definitions.h"

namespace fulmar::classic {
namespace {

constexpr size_t kMaxUnpackedBytes = 12 << 20;  // with everything around it, an answer must stay below kMaxFrameBytes
constexpr std::string_view kRegionProperty = "MSG_REGION";

// What the messages of one answer use in turn.
struct DeliveryScratch {
  std::string keys, properties;
  std::optional<std::string_view> born_text;  // of the last message
  Host born_host;                             // the same, parsed
};

struct SystemFields {
  std::string_view keys, message_group, channel, born_host;
  bool is_compressed = false;
  ClassicFields classic;
};

// The fields of SystemProperties that classic clients know, too. The keys are joined in `keys`.
SystemFields ReadSystem(std::string_view system, std::string& keys) {
  keys.clear();
  SystemFields fields;
  for (wire::Reader in(system); in.Next();) {
    switch (in.field()) {
      case 2:
        keys.append(in.bytes()).push_back(' ');
        fields.keys = {keys.data(), keys.size() - 1};
        break;
      case 5:
        fields.is_compressed = in.varint() == 2;
        break;
      case 8:
        fields.born_host = in.bytes();
        break;
      case 17:
        fields.message_group = in.bytes();
        break;
      case broker::kChannelField:
        fields.channel = in.bytes();
        break;
      case kClassicField:
        fields.classic = ReadClassicFields(in.bytes());
        break;
      default:
        break;
    }
  }
  return fields;
}

Host ParseHost(std::string_view text) {
  const size_t colon = text.rfind(':');
  int32_t port = 0;
  if (colon == text.npos || !absl::SimpleAtoi(text.substr(colon + 1), &port)) return Host::Of(text, 0);
  std::string_view address = text.substr(0, colon);
  if (address.starts_with('[') && address.ends_with(']')) address = address.substr(1, address.size() - 2);
  return Host::Of(address, port);
}

// Bodies stay as their producer compressed them, and the first bytes say how. Classic clients do not know gzip, so that
// is unpacked for them.
void SetBody(const broker::MessageView& message, bool is_compressed, std::string& unpacked, StoredMessage& out) {
  out.body = message.body;
  if (!is_compressed) return;
  constexpr int32_t kLz4 = 0x100, kZstd = 0x200, kZlib = 0x300;
  if (out.body.starts_with("\x1f\x8b")) {
    std::optional<std::string> plain = common::Gunzip(out.body, kMaxUnpackedBytes);
    if (!plain) return;  // as it is: its consumers decide
    unpacked = *std::move(plain);
    out.body = unpacked;
  } else if (out.body.starts_with("\x04\x22\x4d\x18")) {
    out.sys_flag = kCompressed | kLz4;
  } else if (out.body.starts_with("\x28\xb5\x2f\xfd")) {
    out.sys_flag = kCompressed | kZstd;
  } else if (out.body.starts_with('\x78')) {
    out.sys_flag = kCompressed | kZlib;
  }
}

// Copies of such messages have another type, but still name the producer group.
bool IsOfTransaction(const broker::MessageView& message, const SystemFields& system) {
  const std::string_view hidden = system.classic.properties;
  return message.type == kTransaction || (hidden.find(property::kProducerGroup) != hidden.npos &&
                                          !FindProperty(ParseProperties(hidden), property::kProducerGroup).empty());
}

void WriteProperties(const broker::MessageView& message, const SystemFields& system, const DeliveredFrom& from,
                     std::string& text) {
  text.clear();
  text.reserve(message.system.size() + message.user.size());
  AppendProperty(text, property::kUniqueKey, message.message_id);
  AppendProperty(text, property::kTags, message.tag);
  AppendProperty(text, property::kKeys, system.keys);
  AppendProperty(text, property::kMessageGroup, system.message_group);
  AppendProperty(text, property::kCluster, from.cluster);
  if (from.topic.starts_with(index::kRetryPrefix) || from.topic.starts_with(index::kDeadLetterPrefix)) {
    const bool is_retry = from.topic.starts_with(index::kRetryPrefix);
    AppendProperty(text, property::kRetryTopic,
                   is_retry ? broker::SourceOf(message, from.topic, 0).topic : message.origin_topic);
    AppendProperty(text, property::kOriginMessageId, message.origin_id);
  }
  for (wire::Reader entries(message.user); entries.Next();) {
    std::string_view name, value;
    for (wire::Reader entry(entries.bytes()); entry.Next();) (entry.field() == 1 ? name : value) = entry.bytes();
    if (name != broker::kRetriesProperty) AppendProperty(text, name, value);
  }
  text.append(system.classic.properties);
  if (IsOfTransaction(message, system)) AppendProperty(text, property::kHalf, property::kHalfWhenDelivered);
  AppendProperty(text, property::kChannel, system.channel);  // after the user's, because the last of a name counts
  AppendProperty(text, kRegionProperty, "DefaultRegion");    // without one, Java consumers drop their message traces
  if (text.size() > kMaxPropertyBytes) text = FitProperties(text, kMaxPropertyBytes);
}

absl::Status AppendOneDelivered(const broker::Delivered& delivered, const DeliveredFrom& from, DeliveryScratch& scratch,
                                std::string& out) {
  FULMAR_ASSIGN_OR_RETURN(const broker::MessageView message, broker::ParseMessageRecord(delivered.record.view()));
  const SystemFields system = ReadSystem(message.system, scratch.keys);
  WriteProperties(message, system, from, scratch.properties);
  if (std::exchange(scratch.born_text, system.born_host) != system.born_host)
    scratch.born_host = ParseHost(system.born_host);
  std::string unpacked;
  StoredMessage stored;
  stored.queue = delivered.queue;
  stored.offset = delivered.offset;
  stored.position = delivered.position.value;
  stored.born_ms = message.born_time_ms;
  stored.born_host = scratch.born_host;
  if (stored.born_host.port == 0) stored.born_host.port = system.classic.born_port;
  stored.flag = system.classic.flag;
  stored.store_ms = message.store_time_ms;
  stored.store_host = from.store_host;
  stored.reconsume_times = std::max(broker::RetriesOf(message), delivered.attempt - 1);
  stored.topic = from.topic;
  stored.properties = scratch.properties;
  SetBody(message, system.is_compressed, unpacked, stored);
  AppendStoredMessage(stored, out);
  return absl::OkStatus();
}

enum class PropertyRank { kNeededByClient, kOfProducer, kOfServer };

PropertyRank RankOf(const Property& each) {
  if (each.name == property::kUniqueKey || each.name == property::kTags || each.name == property::kRetryTopic)
    return PropertyRank::kNeededByClient;
  const bool is_added = each.name == property::kCluster || each.name == kRegionProperty ||
                        each.name == property::kOriginMessageId || each.name == property::kHalf;
  return is_added ? PropertyRank::kOfServer : PropertyRank::kOfProducer;
}

}  // namespace

std::string FitProperties(std::string_view text, size_t max_bytes) {
  if (text.size() <= max_bytes) return std::string(text);
  std::vector<Property> properties = ParseProperties(text);
  std::stable_sort(properties.begin(), properties.end(),
                   [](const Property& a, const Property& b) { return RankOf(a) < RankOf(b); });
  std::string fitting;
  for (const Property& each : properties) {
    if (fitting.size() + each.name.size() + each.value.size() + 2 <= max_bytes) {
      AppendProperty(fitting, each.name, each.value);
    } else if (RankOf(each) != PropertyRank::kOfServer) {
      FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "classic_property_left_out",
                       {{"message_id", std::string(FindProperty(properties, property::kUniqueKey).substr(0, 128))},
                        {"property", std::string(each.name.substr(0, 128))},
                        {"remedy", "keep the properties of a message below 31 KiB"}});
    }
  }
  return fitting;
}

absl::Status AppendDelivered(const broker::Delivered& delivered, const DeliveredFrom& from, std::string& out) {
  return AppendAllDelivered({&delivered, 1}, from, out);
}

absl::Status AppendAllDelivered(std::span<const broker::Delivered> messages, const DeliveredFrom& from,
                                std::string& out) {
  DeliveryScratch scratch;
  for (const broker::Delivered& message : messages)
    FULMAR_RETURN_IF_ERROR(AppendOneDelivered(message, from, scratch, out));
  return absl::OkStatus();
}

}  // namespace fulmar::classic
