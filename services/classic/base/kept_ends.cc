#include "services/classic/base/kept_ends.h"

#include <vector>

#include "services/common/monitoring/log.h"

namespace fulmar::classic {
namespace {

constexpr size_t kEndsOfRound = 256;
// Requests name their shard, so they could name any number of them.
constexpr size_t kMaxShardsWithEnds = 256;

size_t BytesOfEnd(const Frame& request) {
  constexpr size_t kAroundRequest = 512, kAroundField = 64;
  size_t bytes = kAroundRequest + request.body.size() + request.remark.size();
  for (const auto& [name, value] : request.fields.all()) bytes += kAroundField + name.size() + value.size();
  return bytes;
}

}  // namespace

void KeptEnds::End(const Target& target, Call call, Reply reply) {
  const std::string& name = target.shard;
  const size_t bytes = BytesOfEnd(call.request);
  const bool has_place = target.is_known || shards_.size() < kMaxShardsWithEnds || shards_.contains(name);
  const size_t with_it = bytes_ += bytes;
  if (!has_place || with_it > (target.is_known ? kMaxBytes : kMaxBytes / 2)) {
    bytes_ -= bytes;
    return attempt_(std::move(call), std::move(reply));
  }
  call.request.is_one_way = false;
  call.request.body = common::SharedBytes(std::string(call.request.body.view()));  // without the buffer it came in
  OfShard& shard = shards_[name];
  const bool others_wait = shard.kept.size() > shard.under_way;
  const uint64_t number = ++last_number_;
  shard.kept.emplace(
      number, Kept{.call = std::move(call), .reply = std::move(reply), .since = clock_.Steady(), .bytes = bytes});
  if (others_wait) return;
  ++shard.under_way;
  Attempt(name, number);
}

void KeptEnds::Attempt(const std::string& name, uint64_t number) {
  OfShard& shard = shards_.at(name);
  Call call = shard.kept.at(number).call;
  if (call.session->has_ended()) {
    std::shared_ptr<Session>& stand_in = shard.stand_ins[call.session.get()];
    if (stand_in == nullptr)
      stand_in = std::make_shared<Session>(call.session->peer(), call.session->local(), loop_, [](const Frame&) {});
    call.session = stand_in;
  }
  attempt_(std::move(call), [weak = weak_from_this(), name, number](Answer answer) {
    if (const auto self = weak.lock()) self->OnAnswer(name, number, std::move(answer));
  });
}

void KeptEnds::OnAnswer(const std::string& name, uint64_t number, Answer answer) {
  OfShard& shard = shards_.at(name);
  Kept& kept = shard.kept.at(number);
  const bool may_pass =
      answer.code == kServiceNotAvailable || answer.code == kSystemBusy || answer.code == kSystemError;
  const bool stays = may_pass && clock_.Steady() - kept.since < kLongest;
  shard.was_refused |= stays;
  if (--shard.under_way == 0 && !std::exchange(shard.has_timer, true)) {
    loop_.After(shard.was_refused ? kPause : absl::ZeroDuration(), [weak = weak_from_this(), name] {
      if (const auto self = weak.lock()) self->Round(name);
    });
  }
  if (answer.code != kSuccess) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "classic_transaction_not_ended",
                     {{"client", kept.call.session->client_id()},
                      {"why", answer.remark},
                      {"next", stays ? "it is tried again" : "nothing"}});
  }
  if (stays) return;
  Reply reply = std::move(kept.reply);
  bytes_ -= kept.bytes;
  shard.kept.erase(number);
  std::move(reply)(std::move(answer));
}

void KeptEnds::Round(const std::string& name) {
  OfShard& shard = shards_.at(name);
  shard.has_timer = false;
  if (shard.under_way > 0) return;  // the last answer starts the next round
  for (const auto& [ended, stand_in] : std::exchange(shard.stand_ins, {})) stand_in->End();
  if (shard.kept.empty()) {
    shards_.erase(name);
    return;
  }
  // After a refusal only the oldest is tried, so that none overtakes it when the shard comes back.
  const size_t most = std::exchange(shard.was_refused, false) ? 1 : kEndsOfRound;
  std::vector<uint64_t> numbers;
  for (auto each = shard.kept.begin(); each != shard.kept.end() && numbers.size() < most; ++each)
    numbers.push_back(each->first);
  shard.under_way = numbers.size();
  for (const uint64_t number : numbers) Attempt(name, number);
}

}  // namespace fulmar::classic
