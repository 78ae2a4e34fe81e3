#include "services/broker/state/lookup_keys.h"

#include <sodium/crypto_shorthash.h>

#include <bit>
#include <cstring>

#include "services/common/encoding/wire_reader.h"

namespace fulmar::broker {
namespace {

constexpr uint32_t kKeysField = 2, kIdField = 3;  // of SystemProperties

}  // namespace

uint32_t LookupHash(LookupKind kind, uint32_t topic_id, std::string_view text) {
  // Kind and topic take the place of a secret: it is the spread that counts here, and what is found is checked.
  // The key is written in words, because SipHash would have to wait for single bytes.
  uint64_t key[2], hash = 0;
  static_assert(sizeof key == crypto_shorthash_KEYBYTES && sizeof hash == crypto_shorthash_BYTES && std::endian::native == std::endian::little);
  std::memcpy(key, "fulmarkeys1\0\0\0\0", sizeof key);
  key[1] |= static_cast<uint64_t>(kind) << 24 | uint64_t{topic_id} << 32;
  crypto_shorthash(reinterpret_cast<unsigned char*>(&hash), reinterpret_cast<const unsigned char*>(text.data()), text.size(), reinterpret_cast<const unsigned char*>(key));
  return static_cast<uint32_t>(hash);
}

void ForEachKey(const MessageView& message, absl::FunctionRef<void(std::string_view)> visit) {
  // In a record, all keys come before the id (FORMAT.md).
  for (wire::Reader in(message.system); in.Next() && in.field() != kIdField;) {
    if (in.field() == kKeysField && in.Is(wire::WireType::kBytes)) visit(in.bytes());
  }
}

bool HasKey(const MessageView& message, std::string_view key) {
  bool found = false;
  ForEachKey(message, [&](std::string_view one) { found = found || one == key; });
  return found;
}

void AddLookups(index::KeyIndex& keys, const MessageView& message, LogPosition record, uint32_t length, bool held) {
  keys.Add(LookupHash(LookupKind::kMessageId, message.topic_id, message.message_id), record, length, held);
  ForEachKey(message, [&](std::string_view key) { keys.Add(LookupHash(LookupKind::kKey, message.topic_id, key), record, length, held); });
}

std::optional<absl::Time> TimeOfMessageId(std::string_view id) {
  constexpr int64_t k2021 = 1609459200;
  if (id.size() != 34 || !id.starts_with("01")) return std::nullopt;
  int64_t seconds = 0;
  for (size_t i = 2; i < id.size(); ++i) {
    const char c = id[i];
    const int digit = c >= '0' && c <= '9' ? c - '0' : c >= 'A' && c <= 'F' ? c - 'A' + 10 : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
    if (digit < 0) return std::nullopt;
    if (i >= 18 && i < 26) seconds = seconds * 16 + digit;
  }
  return absl::FromUnixSeconds(k2021 + seconds);
}

}  // namespace fulmar::broker
