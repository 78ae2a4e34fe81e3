#include "tools/bench/drawn_messages.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace fulmar::bench {
namespace {

constexpr size_t kBodyStarts = 1 << 16;

// SplitMix64. Seeding a good engine of <random> for each message would cost more than sending the message.
struct SplitMix {
  uint64_t operator()() {
    uint64_t bits = state += 0x9e3779b97f4a7c15;
    bits = (bits ^ (bits >> 30)) * 0xbf58476d1ce4e5b9;
    bits = (bits ^ (bits >> 27)) * 0x94d049bb133111eb;
    return bits ^ (bits >> 31);
  }
  uint64_t state;
};

}  // namespace

DrawnMessages::DrawnMessages(DrawOptions options)
    : options_(std::move(options)), text_(kBodyStarts + 3 * static_cast<size_t>(options_.body_bytes), ' ') {
  SplitMix draw{options_.seed};
  for (char& letter : text_) letter = static_cast<char>('a' + draw() % 26);
}

client::Message DrawnMessages::operator[](int64_t number) const {
  const uint64_t run = SplitMix{options_.seed}();
  SplitMix draw{SplitMix{run + static_cast<uint64_t>(number)}()};
  // Names are scattered, as those of orders or devices are.
  const auto name_among = [&](const char* kind, int64_t count) {
    return absl::StrCat(kind, absl::Hex(SplitMix{run ^ (count == 0 ? number : draw() % count)}()));
  };
  // The square of a fraction that is drawn evenly has the mean 1/3.
  const double fraction = static_cast<double>(draw() % 1024) / 1024;
  const auto bytes = std::max<size_t>(1, static_cast<size_t>(3 * options_.body_bytes * fraction * fraction));

  client::Message message{.topic = options_.topic, .body = text_.substr(draw() % kBodyStarts, bytes)};
  message.id = absl::StrCat("01", absl::Hex(run, absl::kZeroPad16), absl::Hex(number, absl::kZeroPad16));
  absl::AsciiStrToUpper(&message.id);
  if (options_.keys > 0) message.keys = {name_among("key-", options_.keys)};
  if (options_.properties) {
    message.tag = absl::StrCat("tag-", number % 1000);
    message.properties = {{"n", absl::StrCat(number)}, {"lot", absl::StrCat(number % 1000)}};
  }
  if (options_.tenants > 0) message.properties["tenant"] = name_among("tenant-", options_.tenants);
  if (options_.type == "fifo") message.message_group = name_among("order-", options_.message_groups);
  if (options_.type == "lite") message.channel = name_among("chat-", options_.message_groups);
  if (options_.type == "priority") message.priority = static_cast<int>(draw() % 10);
  if (options_.type == "delay") {
    const auto later_ms = static_cast<int64_t>(draw() % static_cast<uint64_t>(options_.due_within_ms));
    message.deliver_at = options_.due_at_ms > 0
                             ? client::Time(client::Duration(options_.due_at_ms + later_ms))
                             : std::chrono::system_clock::now() + client::Duration(options_.delay_ms);
  }
  return message;
}

}  // namespace fulmar::bench
