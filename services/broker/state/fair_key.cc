#include "services/broker/state/fair_key.h"

#include "services/broker/state/message_parts.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/encoding/wire_reader.h"

namespace fulmar::broker {
namespace {

// The last value of a field counts.
std::string_view LastTextOfField(std::string_view fields, uint32_t field) {
  std::string_view text;
  for (::fulmar::wire::Reader in(fields); in.Next();) {
    if (in.field() == field) text = in.bytes();
  }
  return text;
}

}  // namespace

// The value is stored in records and in the index, so it can never change.
uint64_t FairKeyHash(std::string_view value) {
  const uint64_t hash = ~MessageGroupHash(value);
  return hash == 0 ? 1 : hash;
}

uint64_t FairKeyHashIn(const index::TopicDefinition& topic, std::string_view user) {
  return FairKeyHash(FindUserProperty(user, topic.fair_key).value_or(""));
}

void AddFairKeyOf(const index::TopicDefinition& topic, std::string& record) {
  if (topic.fair_key.empty()) return;
  const uint64_t hash = FairKeyHashIn(topic, PartsOfRecord(record).user);
  record.resize(record.size() + kKeyHashBytes);
  AddKeyHash(record.data(), record.size() - kKeyHashBytes, hash);
}

// The topic may have named another property at the send, so the hash has to say which one it was.
std::string_view FairKeyName(const MessageView& message) {
  constexpr uint32_t kGroupInSystem = 17, kValueInProperty = 2;
  if (message.key_hash == 0) return message.group_hash == 0 ? "" : LastTextOfField(message.system, kGroupInSystem);
  for (::fulmar::wire::Reader in(message.user); in.Next();) {
    const std::string_view value = LastTextOfField(in.bytes(), kValueInProperty);
    if (FairKeyHash(value) == message.key_hash) return value;
  }
  return {};
}

}  // namespace fulmar::broker
