#include "services/classic/wire/message_id.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/classic/wire/big_endian.h"

namespace fulmar::classic {
namespace {

constexpr size_t kV4IdBytes = 16, kV6IdBytes = 28;

void AppendUpperHex(std::string_view bytes, std::string& out) {
  constexpr char kDigits[] = "0123456789ABCDEF";
  out.resize(out.size() + 2 * bytes.size());
  char* at = out.data() + out.size() - 2 * bytes.size();
  for (const char c : bytes) {
    *at++ = kDigits[static_cast<uint8_t>(c) >> 4];
    *at++ = kDigits[c & 15];
  }
}

uint64_t MsOfMonth(absl::Time now) {
  const absl::CivilSecond civil = absl::ToCivilSecond(now, absl::UTCTimeZone());
  return static_cast<uint64_t>(
      absl::ToInt64Milliseconds(now - absl::FromCivil(absl::CivilMonth(civil), absl::UTCTimeZone())));
}

}  // namespace

std::string OffsetMessageId::ToText() const {
  std::string text;
  AppendText(text);
  return text;
}

void OffsetMessageId::AppendText(std::string& out) const {
  std::string numbers;  // short enough to need no allocation
  AppendNumber(numbers, static_cast<uint64_t>(store.port), 4);
  AppendNumber(numbers, static_cast<uint64_t>(position), 8);
  AppendUpperHex(store.bytes(), out);
  AppendUpperHex(numbers, out);
}

absl::StatusOr<OffsetMessageId> OffsetMessageId::Parse(std::string_view text) {
  const bool is_hex =
      std::all_of(text.begin(), text.end(), [](char c) { return absl::ascii_isxdigit(static_cast<unsigned char>(c)); });
  if (!is_hex || (text.size() != 2 * kV4IdBytes && text.size() != 2 * kV6IdBytes))
    return absl::InvalidArgumentError("an offset message id has 32 or 56 hexadecimal digits");
  const std::string bytes = absl::HexStringToBytes(text);
  BigEndianReader reader(bytes);
  OffsetMessageId id;
  const std::string_view address = reader.Bytes(bytes.size() == kV4IdBytes ? 4 : 16);
  std::copy(address.begin(), address.end(), id.store.address.end() - static_cast<ptrdiff_t>(address.size()));
  id.store.port = reader.Int32();
  id.position = reader.Int64();
  return id;
}

std::string MakeUniqueKey(absl::Time now, common::Random& random) {
  std::string bytes;
  AppendNumber(bytes, random.Next(), 8);
  AppendNumber(bytes, random.Next(), 2);
  AppendNumber(bytes, MsOfMonth(now), 4);
  AppendNumber(bytes, random.Next(), 2);
  std::string text;
  AppendUpperHex(bytes, text);
  return text;
}

}  // namespace fulmar::classic
