#include "services/broker/edge/wire_walk.h"

#include <cstring>
#include <type_traits>
#include <utility>

namespace fulmar::broker::wire {
namespace {

// Nearly all texts are ASCII, which is quicker to check than UTF-8.
bool IsAsciiText(std::string_view text) {
  uint64_t bits = 0, word = 0;
  if (text.size() < sizeof word) {
    for (const char c : text) bits |= static_cast<uint8_t>(c);
    return bits < 0x80;
  }
  const size_t last = text.size() - sizeof word;
  std::memcpy(&bits, text.data() + last, sizeof bits);
  for (size_t at = 0; at < last; at += sizeof word) {
    std::memcpy(&word, text.data() + at, sizeof word);
    bits |= word;
  }
  return (bits & 0x8080808080808080) == 0;
}

// One field of text, of a number, of a sub-message. A field of another wire type than declared counts as unknown, as in protobuf.
void Text(Reader& in, std::string_view& out) {
  if (!in.Is(WireType::kBytes)) return;
  if (!IsAsciiText(in.bytes()) && !IsUtf8(in.bytes())) return in.Fail();
  out = in.bytes();
}
void Text(Reader& in, std::optional<std::string_view>& out) {
  if (in.Is(WireType::kBytes)) Text(in, out.emplace());
}
void Text(Reader& in, std::vector<std::string_view>& out, size_t max) {
  if (in.Is(WireType::kBytes) && out.size() <= max) Text(in, out.emplace_back());
}
void Number(Reader& in, int32_t& out) {
  if (in.Is(WireType::kVarint)) out = static_cast<int32_t>(in.varint());
}
void Number(Reader& in, int64_t& out) {
  if (in.Is(WireType::kVarint)) out = static_cast<int64_t>(in.varint());
}
void Number(Reader& in, std::optional<int32_t>& out) {
  if (in.Is(WireType::kVarint)) Number(in, out.emplace());
}
template <auto kParse, class Out>
void Sub(Reader& in, Out& out) {
  if (in.Is(WireType::kBytes) && !kParse(in.bytes(), out)) in.Fail();
}
template <auto kParse, class Out>
void Sub(Reader& in, std::optional<Out>& out) {  // parts of one sub-message merge
  if (!in.Is(WireType::kBytes)) return;
  if (!out.has_value()) out.emplace();
  Sub<kParse>(in, *out);
}

constexpr uint8_t NumberTag(int field) { return static_cast<uint8_t>(field << 3); }
constexpr uint8_t BytesTag(int field) { return NumberTag(field) | static_cast<uint8_t>(WireType::kBytes); }

// Calls `take(in, field)` for each field. Encoders write fields in the order of their numbers, so it tries the usual tags in turn first. For
// these, `field` is a constant, and nothing is left to decode or to choose. Any other order only takes longer.
template <uint8_t... kUsualTags, class Take>
bool ParseFields(std::string_view bytes, Take take) {
  Reader in(bytes);
  ((in.NextIf(kUsualTags) ? take(in, std::integral_constant<uint32_t, (kUsualTags >> 3)>()) : void()), ...);
  while (in.Next()) take(in, in.field());
  return in.ok();
}

bool ParseResource(std::string_view bytes, ResourceView& out) {
  Reader in(bytes);
  while (in.Next()) {
    if (in.field() == 1) Text(in, out.name_space);
    if (in.field() == 2) Text(in, out.name);
  }
  return in.ok();
}

[[gnu::flatten, gnu::noinline]] bool ParseTime(std::string_view bytes, TimeView& out) {
  return ParseFields<NumberTag(1), NumberTag(2)>(bytes, [&out](Reader& in, auto field) {
    if (field == 1) Number(in, out.seconds);
    if (field == 2) Number(in, out.nanos);
  });
}

bool ParseDigest(std::string_view bytes, DigestView& out) {
  Reader in(bytes);
  while (in.Next()) {
    if (in.field() == 1) Number(in, out.type);
    if (in.field() == 2) Text(in, out.checksum);
  }
  return in.ok();
}

bool ParseProperty(std::string_view bytes, PropertyView& out) {
  return ParseFields<BytesTag(1), BytesTag(2)>(bytes, [&out](Reader& in, auto field) {
    if (field == 1) Text(in, out.key);
    if (field == 2) Text(in, out.value);
  });
}

[[gnu::flatten, gnu::noinline]] bool ParseSystemProperties(std::string_view bytes, MessageFields& out) {
  return ParseFields<BytesTag(1), BytesTag(2), BytesTag(3), BytesTag(4), NumberTag(5), NumberTag(6), BytesTag(7), BytesTag(8)>(bytes, [&out](Reader& in, auto field) {
    switch (field) {
      case 1: Text(in, out.tag); break;
      case 2: Text(in, out.keys, kMaxKeys); break;
      case 3: Text(in, out.message_id); break;
      case 4: Sub<ParseDigest>(in, out.digest); break;
      case 5: Number(in, out.encoding); break;
      case 6: Number(in, out.type); break;
      case 7: Sub<ParseTime>(in, out.born); break;
      case 8: Text(in, out.born_host); break;
      case 11: Sub<ParseTime>(in, out.delivery_time); break;
      case 17: Text(in, out.message_group); break;
      case 18: Text(in, out.trace_context); break;
      case 19: Sub<ParseTime>(in, out.recovery); break;
      case 21: Text(in, out.lite_topic); break;
      case 22: Number(in, out.priority); break;
      default: break;
    }
  });
}

bool ParseMessage(std::string_view bytes, MessageFields& out) {
  return ParseFields<BytesTag(1), BytesTag(3), BytesTag(4)>(bytes, [&out](Reader& in, auto field) {
    if (!in.Is(WireType::kBytes)) return;
    switch (field) {
      case 1: Sub<ParseResource>(in, out.topic); break;
      case 2:
        if (out.properties.size() <= kMaxProperties) Sub<ParseProperty>(in, out.properties.emplace_back());
        break;
      case 3: Sub<ParseSystemProperties>(in, out); break;
      case 4: out.body = in.bytes(); break;
      default: break;
    }
  });
}

bool ParseFilter(std::string_view bytes, ReceiveRequest& out) {
  Reader in(bytes);
  while (in.Next()) {
    if (in.field() == 1) Number(in, out.filter_type);
    if (in.field() == 2) Text(in, out.filter);
  }
  return in.ok();
}

bool ParseQueue(std::string_view bytes, ReceiveRequest& out) {
  Reader in(bytes);
  while (in.Next()) {
    if (in.field() == 1) Sub<ParseResource>(in, out.topic);
    if (in.field() == 2) Number(in, out.queue);
  }
  return in.ok();
}

bool ParseAckEntry(std::string_view bytes, AckEntryView& out) {
  Reader in(bytes);
  while (in.Next()) {
    if (in.field() == 1) Text(in, out.message_id);
    if (in.field() == 2) Text(in, out.receipt_handle);
  }
  return in.ok();
}

template <class List>
void KeepAsSpare(List& list, std::vector<List>& spares) {
  constexpr size_t kLongestSpare = 32;  // 1.5 MiB for the lists of kMaxMessages
  if (list.capacity() == 0 || list.capacity() > kLongestSpare) return;
  list.clear();
  spares.push_back(std::move(list));
}

template <class List>
void TakeSpare(List& list, std::vector<List>& spares) {
  if (spares.empty()) return;
  list = std::move(spares.back());
  spares.pop_back();
}

}  // namespace

MessageFields::MessageFields() = default;

void SendRequest::Clear() {
  for (MessageFields& message : messages) {
    KeepAsSpare(message.properties, spare_properties);
    KeepAsSpare(message.keys, spare_keys);
  }
  messages.clear();
  keys = 0;
}

// Flattened, so that the readers stay in registers.
[[gnu::flatten]] bool ParseMessagesOf(std::string_view bytes, SendRequest& request, absl::FunctionRef<void(Reader)> other) {
  Reader in(bytes);
  while (!request.is_cut() && in.Next()) {
    if (in.field() != 1 || !in.Is(WireType::kBytes)) {
      other(in);
      continue;
    }
    MessageFields& message = request.messages.emplace_back();
    TakeSpare(message.properties, request.spare_properties);
    TakeSpare(message.keys, request.spare_keys);
    Sub<ParseMessage>(in, message);
    request.keys += message.keys.size();
  }
  return in.ok();
}

bool ParseReceiveRequest(std::string_view bytes, ReceiveRequest& request) {
  Reader in(bytes);
  while (in.Next()) {
    switch (in.field()) {
      case 1: Sub<ParseResource>(in, request.group); break;
      case 2: Sub<ParseQueue>(in, request); break;
      case 3: Sub<ParseFilter>(in, request); break;
      case 4: Number(in, request.batch_size); break;
      case 5: Sub<ParseTime>(in, request.invisible_duration); break;
      case 6: if (in.Is(WireType::kVarint)) request.auto_renew = in.varint() != 0; break;
      case 7: Sub<ParseTime>(in, request.long_polling_timeout); break;
      case 8: Text(in, request.attempt_id); break;
      default: break;
    }
  }
  return in.ok();
}

[[gnu::flatten]] bool ParseAckRequest(std::string_view bytes, AckRequest& request) {
  Reader in(bytes);
  while (request.entries.size() <= kMaxAckEntries && in.Next()) {
    switch (in.field()) {
      case 1: Sub<ParseResource>(in, request.group); break;
      case 2: Sub<ParseResource>(in, request.topic); break;
      case 3: if (in.Is(WireType::kBytes)) Sub<ParseAckEntry>(in, request.entries.emplace_back()); break;
      default: break;
    }
  }
  return in.ok();
}

}  // namespace fulmar::broker::wire
