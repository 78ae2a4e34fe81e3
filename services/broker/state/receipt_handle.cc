#include "services/broker/state/receipt_handle.h"

#include <sodium.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

constexpr uint8_t kReceiptVersion = 1, kOfInstance = 3;  // 2 is a recall handle
constexpr size_t kTagBytes = 16;
constexpr size_t kNumberBytes = 4 + 4 + 8 + 4 + 8 + 4;
constexpr size_t kInstanceBytes = 8, kStoreTimeBytes = 8;
constexpr size_t kPrefixBytes = 3;

static_assert(std::endian::native == std::endian::little);

template <class T>
char* Put(char* out, T value) {
  std::memcpy(out, &value, sizeof value);
  return out + sizeof value;
}

template <class T>
const char* Get(const char* in, T& value) {
  std::memcpy(&value, in, sizeof value);
  return in + sizeof value;
}

// The names follow the covered bytes, each behind its length, so that no two pairs of names give the same input.
void Tag(std::string_view covered, const HandleKey& key, std::string_view group, std::string_view topic,
         unsigned char* out) {
  static_assert(crypto_shorthash_siphashx24_BYTES == kTagBytes);
  static_assert(crypto_shorthash_siphashx24_KEYBYTES == std::tuple_size_v<decltype(HandleKey::secret)>);
  std::array<unsigned char, 1024> small;
  const size_t size = covered.size() + 8 + group.size() + topic.size();
  std::string large;
  unsigned char* input = small.data();
  if (size > small.size()) {
    large.resize(size);
    input = reinterpret_cast<unsigned char*>(large.data());
  }
  char* at = reinterpret_cast<char*>(input);
  std::memcpy(at, covered.data(), covered.size());
  at = Put(at + covered.size(), static_cast<uint32_t>(group.size()));
  std::memcpy(at, group.data(), group.size());
  at = Put(at + group.size(), static_cast<uint32_t>(topic.size()));
  std::memcpy(at, topic.data(), topic.size());
  crypto_shorthash_siphashx24(out, input, size, key.secret.data());
}

constexpr std::string_view kAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

std::string_view ToText(std::string_view bytes, HandleText& text) {
  size_t out = 0;
  size_t i = 0;
  const auto* in = reinterpret_cast<const unsigned char*>(bytes.data());
  for (; i + 3 <= bytes.size(); i += 3) {
    const uint32_t v = (in[i] << 16) | (in[i + 1] << 8) | in[i + 2];
    text[out++] = kAlphabet[v >> 18];
    text[out++] = kAlphabet[(v >> 12) & 63];
    text[out++] = kAlphabet[(v >> 6) & 63];
    text[out++] = kAlphabet[v & 63];
  }
  if (const size_t rest = bytes.size() - i; rest != 0) {
    const uint32_t v = (in[i] << 16) | (rest == 2 ? in[i + 1] << 8 : 0);
    text[out++] = kAlphabet[v >> 18];
    text[out++] = kAlphabet[(v >> 12) & 63];
    if (rest == 2) text[out++] = kAlphabet[(v >> 6) & 63];
  }
  return {text.data(), out};
}

constexpr std::array<int8_t, 256> MakeReverse() {
  std::array<int8_t, 256> table{};
  for (auto& entry : table) entry = -1;
  for (size_t i = 0; i < kAlphabet.size(); ++i) table[static_cast<unsigned char>(kAlphabet[i])] = static_cast<int8_t>(i);
  return table;
}
constexpr std::array<int8_t, 256> kReverse = MakeReverse();

// One text for each sequence of bytes: padding and spare bits that are not zero are refused.
bool FromText(std::string_view text, HandleBytes& out) {
  if (text.size() % 4 == 1 || text.size() / 4 * 3 + 2 > out.bytes.size()) return false;
  const auto value = [text](size_t at) -> int32_t { return kReverse[static_cast<unsigned char>(text[at])]; };
  char* to = out.bytes.data();
  int32_t seen = 0;  // negative after a character that is not of the alphabet
  size_t at = 0;
  for (; at + 4 <= text.size(); at += 4) {
    const int32_t bits = value(at) << 18 | value(at + 1) << 12 | value(at + 2) << 6 | value(at + 3);
    seen |= bits;
    *to++ = static_cast<char>(bits >> 16);
    *to++ = static_cast<char>(bits >> 8);
    *to++ = static_cast<char>(bits);
  }
  if (const size_t rest = text.size() - at; rest != 0) {
    const int32_t bits = value(at) << 18 | value(at + 1) << 12 | (rest == 3 ? value(at + 2) << 6 : 0);
    if (bits < 0 || (bits & (rest == 3 ? 0xff : 0xffff)) != 0) return false;
    *to++ = static_cast<char>(bits >> 16);
    if (rest == 3) *to++ = static_cast<char>(bits >> 8);
  }
  out.size = static_cast<size_t>(to - out.bytes.data());
  return seen >= 0;
}

absl::Status Refuse(std::string_view why) {
  return errors::InvalidReceiptHandle(std::string("INVALID_RECEIPT_HANDLE: ").append(why));
}

}  // namespace

HandleTag TagOfHandle(std::string_view covered, const HandleKey& key, std::string_view group, std::string_view topic) {
  HandleTag tag;
  Tag(covered, key, group, topic, tag.data());
  return tag;
}

uint64_t IdentityOf(const HandleKey& key) {
  std::array<unsigned char, crypto_shorthash_siphashx24_BYTES> tag;
  constexpr std::string_view kText = "identity of the log";  // no handle is so short
  crypto_shorthash_siphashx24(tag.data(), reinterpret_cast<const unsigned char*>(kText.data()), kText.size(), key.secret.data());
  uint64_t identity = 0;
  Get(reinterpret_cast<const char*>(tag.data()), identity);
  return std::max<uint64_t>(identity, 1);
}

std::string EncodeHandle(const ReceiptHandle& handle, const HandleKey& key, std::string_view group,
                         std::string_view topic) {
  HandleText room;
  return std::string(EncodeHandle(handle, key, group, topic, room));
}

std::string_view EncodeHandle(const ReceiptHandle& handle, const HandleKey& key, std::string_view group, std::string_view topic, HandleText& room) {
  FULMAR_CHECK(handle.shard.size() <= kMaxShardNameBytes);
  std::array<char, kPrefixBytes + kMaxShardNameBytes + kNumberBytes + kStoreTimeBytes + kInstanceBytes + kTagBytes> bytes;
  static_assert((sizeof bytes * 4 + 2) / 3 <= sizeof room);
  const uint8_t version = handle.instance == 0 ? kReceiptVersion : kOfInstance;
  char* at = Put(bytes.data(), static_cast<uint8_t>(version | (handle.stored ? kDatedHandle : 0)));
  at = Put(at, key.id);
  at = Put(at, static_cast<uint8_t>(handle.shard.size()));
  std::memcpy(at, handle.shard.data(), handle.shard.size());
  at = Put(at + handle.shard.size(), handle.topic_id);
  at = Put(at, handle.queue);
  at = Put(at, handle.offset);
  at = Put(at, handle.attempt);
  at = Put(at, handle.term.value);
  at = Put(at, handle.serial);
  if (handle.stored) at = Put(at, handle.stored->first_ms);
  if (handle.instance != 0) at = Put(at, handle.instance);
  Tag({bytes.data(), static_cast<size_t>(at - bytes.data())}, key, group, topic, reinterpret_cast<unsigned char*>(at));
  return ToText({bytes.data(), static_cast<size_t>(at + kTagBytes - bytes.data())}, room);
}

absl::StatusOr<ReceiptHandle> ParseHandle(std::string_view text, HandleBytes& scratch) {
  if (!FromText(text, scratch)) return Refuse("it is not a handle of this system");
  const bool is_dated = (scratch.bytes[0] & kDatedHandle) != 0;
  const auto version = static_cast<uint8_t>(scratch.bytes[0] & ~kDatedHandle);
  if (scratch.size < kPrefixBytes + kNumberBytes + kTagBytes || (version != kReceiptVersion && version != kOfInstance)) {
    return Refuse("it is not a handle of this system");
  }
  const size_t number_bytes = kNumberBytes + (is_dated ? kStoreTimeBytes : 0) + (version == kOfInstance ? kInstanceBytes : 0);
  const size_t shard_bytes = static_cast<unsigned char>(scratch.bytes[2]);
  if (scratch.size != kPrefixBytes + shard_bytes + number_bytes + kTagBytes || shard_bytes > kMaxShardNameBytes) {
    return Refuse("its length is wrong");
  }
  ReceiptHandle handle;
  handle.shard = {scratch.bytes.data() + kPrefixBytes, shard_bytes};
  const char* at = scratch.bytes.data() + kPrefixBytes + shard_bytes;
  at = Get(at, handle.topic_id);
  at = Get(at, handle.queue);
  at = Get(at, handle.offset);
  at = Get(at, handle.attempt);
  at = Get(at, handle.term.value);
  at = Get(at, handle.serial);
  if (is_dated) {
    int64_t stored_ms = 0;
    at = Get(at, stored_ms);
    handle.stored = StoreSpan{stored_ms, stored_ms};
  }
  if (version != kOfInstance) return handle;
  Get(at, handle.instance);
  if (handle.instance == 0) return Refuse("it names nobody");
  return handle;
}

uint8_t KeyIdOfHandle(const HandleBytes& parsed) { return static_cast<uint8_t>(parsed.bytes[1]); }

bool VerifyHandle(const HandleBytes& parsed, const HandleKey& key, std::string_view group, std::string_view topic) {
  if (parsed.size < kTagBytes) return false;
  const std::string_view covered(parsed.bytes.data(), parsed.size - kTagBytes);
  std::array<unsigned char, kTagBytes> tag;
  Tag(covered, key, group, topic, tag.data());
  return crypto_verify_16(tag.data(), reinterpret_cast<const unsigned char*>(parsed.bytes.data() + covered.size())) == 0;
}

absl::StatusOr<std::string> ShardOfHandle(std::string_view text) {
  HandleBytes scratch;
  absl::StatusOr<ReceiptHandle> handle = ParseHandle(text, scratch);
  if (!handle.ok()) return std::move(handle).status();
  return std::string(handle->shard);
}

}  // namespace fulmar::broker
