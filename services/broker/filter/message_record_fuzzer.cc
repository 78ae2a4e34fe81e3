// Damaged records are refused, and what is taken encodes to the same bytes again.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "services/broker/filter/filter.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/message_retries.h"
#include "services/common/base/status.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace fulmar::broker;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);

  const absl::StatusOr<MessageView> message = ParseMessageRecord(bytes);
  if (message.ok()) {
    std::string again = EncodeMessageRecord(*message);
    if (message->sender != 0) AddSender(again, message->sender);
    if (message->sending_user != 0) AddSendingUser(again, message->sending_user);
    if (!message->dedup_key.empty()) AddDedupKey(again, message->dedup_key);
    if (message->key_hash != 0) {
      again.resize(again.size() + kKeyHashBytes);
      AddKeyHash(again.data(), again.size() - kKeyHashBytes, message->key_hash);
    }
    if (message->number != kNoNumber) AddNumber(again, message->number);
    FULMAR_CHECK(again == bytes);
    FULMAR_CHECK(ParseMessageRecord(again)->body == message->body);
    const MessageSource source = SourceOf(*message, "%RETRY%g", 1);
    const std::string copy = EncodeCopy(*message, source);
    FULMAR_CHECK(SourceOfCopy(*ParseMessageRecord(copy), "g").topic == source.topic);
  }
  const absl::StatusOr<Filter> filter = Filter::Parse(FilterKind::kTag, bytes);
  if (filter.ok() && message.ok()) (void)filter->Matches(*message);
  return 0;
}
