#include "services/broker/send/dedup.h"

#include <sodium.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kFewestRowsToExpire = 2000;
constexpr std::string_view kAnyClient = "http";  // as in the keys that earlier programs have stored for HTTP callers

}  // namespace

DedupKey MakeDedupKey(std::string_view client_id, std::string_view message_id, std::string_view body_digest) {
  DedupKey key{};
  static_assert(sizeof key >= crypto_generichash_BYTES_MIN);
  [[maybe_unused]] static const int kHasChosenInstructions = sodium_init();  // Without it, the same hash is slower.
  crypto_generichash_state state;
  crypto_generichash_init(&state, nullptr, 0, key.size());
  for (const std::string_view part : {client_id, message_id, body_digest}) {
    const uint64_t size = part.size();  // so that no two lists of parts look alike
    crypto_generichash_update(&state, reinterpret_cast<const unsigned char*>(&size), sizeof size);
    crypto_generichash_update(&state, reinterpret_cast<const unsigned char*>(part.data()), part.size());
  }
  crypto_generichash_final(&state, key.data(), key.size());
  return key;
}

DedupKey Dedup::KeyOf(const Topic& topic, Repeater client, std::string_view message_id, std::string_view body_digest) const {
  if (!client.chooses_ids) return MakeDedupKey(client.client_id, message_id, body_digest);
  // The singles may still hold what an earlier program has stored, which knew only the keys of single clients.
  if (context_.state.dedup().has_singles()) {
    const DedupKey of_client = MakeDedupKey(client.client_id, message_id, body_digest);
    if (FindInWindow(topic, of_client)) return of_client;
  }
  return MakeDedupKey(kAnyClient, message_id, body_digest);
}

bool Dedup::BeginAll(const Topic& topic, std::span<const DedupKey> keys) {
  const uint32_t topic_id = topic.definition.topic_id;
  size_t begun = 0;
  while (begun < keys.size() && !FindInWindow(topic, keys[begun]) && pending_.try_emplace({topic_id, keys[begun]}).second) ++begun;
  if (begun == keys.size()) return true;
  for (const DedupKey& key : keys.first(begun)) pending_.erase({topic_id, key});
  return false;
}

bool Dedup::Begin(const Topic& topic, const DedupKey& key, std::string_view message_id, Answer answer) {
  const uint32_t topic_id = topic.definition.topic_id;
  const auto [pending, is_new] = pending_.try_emplace({topic_id, key});
  if (!is_new) {
    if (pending->second.size() < kMaxWaiting) {
      pending->second.push_back(std::move(answer));
    } else {
      std::move(answer)(errors::TooManyRequests(absl::StrCat(kMaxWaiting, " repeats of message '", message_id, "' wait already")));
    }
    return false;
  }
  const std::optional<DedupEntry> known = FindInWindow(topic, key);
  if (!known) return true;
  pending_.erase(pending);
  context_.observer().OnDeduplicated(topic.definition.name, 1);
  std::move(answer)(Place{known->queue, known->offset});
  return false;
}

std::optional<DedupEntry> Dedup::FindInWindow(const Topic& topic, const DedupKey& key) const {
  const std::optional<DedupEntry> known = context_.state.dedup().Find(topic.definition.topic_id, key);
  if (!known) return std::nullopt;
  // Store times never go back, also when the clock does.
  const int64_t now_ms = std::max(context_.last_store_ms, absl::ToUnixMillis(context_.env.clock.Now()));
  if (now_ms - known->store_time_ms >= absl::ToInt64Milliseconds(topic.definition.dedup_window)) return std::nullopt;
  return known;
}

bool Dedup::Knows(const Topic& topic, const DedupKey& key) const {
  return pending_.contains({topic.definition.topic_id, key}) || FindInWindow(topic, key).has_value();
}

void Dedup::End(uint32_t topic_id, const DedupKey& key, const absl::StatusOr<Place>& place) {
  const auto pending = pending_.find({topic_id, key});
  if (pending == pending_.end()) return;
  std::vector<Answer> waiting = std::move(pending->second);
  pending_.erase(pending);
  if (place.ok() && !waiting.empty()) {
    if (const Topic* topic = context_.state.FindTopic(topic_id); topic != nullptr) {
      context_.observer().OnDeduplicated(topic->definition.name, waiting.size());
    }
  }
  for (Answer& answer : waiting) std::move(answer)(place);
}

// Looking at two rows for each new one, it leaves the index at most twice as many as the windows need.
void Dedup::Expire(int64_t now_ms, const std::function<bool()>& may_write) {
  using enum ShardState::DedupRows;
  const int64_t before = std::exchange(rows_applied_, context_.state.dedup_rows_applied());
  const int64_t most_rows = kFewestRowsToExpire + 2 * std::max<int64_t>(rows_applied_ - before, 0);
  for (const ShardState::DedupRows kind : {kSingles, kRuns}) {
    if (kind == kRuns && context_.state.dedup().runs().memory_bytes() == 0) continue;
    Slices::Run(context_, common::Work::kDedup, [this, kind, now_ms, rows = most_rows, may_write]() mutable {
      if (!may_write()) return true;
      rows -= 1 + static_cast<int64_t>(context_.state.ExpireDedup(kind, kLookUpsPerSlice, now_ms));
      const DedupIndex& index = context_.state.dedup();
      return rows <= 0 || (kind == kRuns ? index.runs().has_seen_all_topics() : index.has_seen_all_singles());
    });
  }
}

}  // namespace fulmar::broker
