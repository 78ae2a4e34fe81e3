#include "services/log/replicas/segment_intake.h"

#include <string_view>
#include <utility>

#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/common/monitoring/log.h"
#include "services/log/api/far_segments.h"
#include "services/log/replicas/raft_fields.h"

namespace fulmar::log {
namespace {

using eraftpb::BytesField;
using eraftpb::NumberField;

constexpr absl::Duration kBetweenAttempts = absl::Seconds(2);
// A leader repeats its offer with each heartbeat, but may have to read from far away first.
constexpr absl::Duration kOfferStands = absl::Seconds(10);

std::optional<BeginOffer> OfferIn(std::string_view message) {
  const std::string_view sent = BytesField(message, eraftpb::Message::kSnapshot);
  const std::string_view metadata = BytesField(sent, eraftpb::Snapshot::kMetadata);
  RaftSnapshot snapshot;
  snapshot.index = {NumberField(metadata, eraftpb::SnapshotMetadata::kIndex)};
  snapshot.term = {NumberField(metadata, eraftpb::SnapshotMetadata::kTerm)};
  snapshot.data = BytesField(sent, eraftpb::Snapshot::kData);
  return BeginOffer::Parse(snapshot);
}

// The snapshot gets no data, so that it can never pass for the offer of a log that needs nothing before `next`.
std::string OfferBefore(const SegmentHeader& next, std::string_view message) {
  const std::string_view metadata =
      BytesField(BytesField(message, eraftpb::Message::kSnapshot), eraftpb::Snapshot::kMetadata);
  std::string changed;
  wire::Writer out(changed);
  for (wire::Reader in(message); in.Next();) {
    if (in.Is(wire::WireType::kVarint)) out.Number(in.field(), static_cast<int64_t>(in.varint()));
    if (in.Is(wire::WireType::kBytes) && in.field() != eraftpb::Message::kSnapshot) out.Bytes(in.field(), in.bytes());
  }
  out.Message(eraftpb::Message::kSnapshot, [&] {
    out.Message(eraftpb::Snapshot::kMetadata, [&] {
      out.Bytes(eraftpb::SnapshotMetadata::kMembers, BytesField(metadata, eraftpb::SnapshotMetadata::kMembers));
      out.Number(eraftpb::SnapshotMetadata::kIndex, next.first_index.value - 1);
      out.Number(eraftpb::SnapshotMetadata::kTerm, next.previous_term.value);
    });
  });
  return changed;
}

}  // namespace

bool SegmentIntake::Admit(ReplicaMessage& message, LogIndex committed) {
  std::optional<BeginOffer> offer = OfferIn(message.raft);
  if (!offer || offer->start.index <= committed) return true;  // Raft will pass over it
  const auto leader = static_cast<uint64_t>(NumberField(message.raft, eraftpb::Message::kFrom));
  const Term term{NumberField(message.raft, eraftpb::Message::kTerm)};
  const bool has_failed = attempt_ && attempt_->result && !attempt_->result->ok();
  const bool is_of_attempt = attempt_ && attempt_->leader == leader && attempt_->term == term && !has_failed;
  if (!is_of_attempt && !IsBusy() && env_.clock.Steady() >= next_attempt_) Begin(leader, term, offer->start.index);
  held_at_ = env_.clock.Steady();
  if (!is_of_attempt || !attempt_->result) return false;

  const std::vector<SegmentHeader>& headers = *attempt_->headers;
  if (headers.empty() || headers.back().base <= offer->start.position) return true;
  // An offer from before these segments were written could lack a change of members that is in them.
  if (message.offered_with_far.value < headers.back().first_index.value - 1) return false;
  message.raft = OfferBefore(headers.back(), message.raft);
  offer->far = headers;
  changed_ = std::move(offer);
  return true;
}

std::optional<BeginOffer> SegmentIntake::Accept(const RaftSnapshot& snapshot) {
  std::optional<BeginOffer> changed = std::exchange(changed_, std::nullopt);
  const bool is_changed =
      changed && snapshot.data.empty() && changed->far.back().first_index.value - 1 == snapshot.index.value;
  if (!IsBusy()) attempt_.reset();
  return is_changed ? std::move(changed) : BeginOffer::Parse(snapshot);
}

void SegmentIntake::Begin(uint64_t leader, Term term, LogIndex offered) {
  auto headers = std::make_shared<std::vector<SegmentHeader>>();
  auto taker = std::make_unique<StoreTaker>(env_, options_.node_id, leader, StoreTaker::Wanted::kFarSegments,
                                            env_.far->segments->Take(headers), [this] { GoOn(); });
  changed_.reset();
  attempt_ = Attempt{
      .leader = leader, .term = term, .offered = offered, .headers = std::move(headers), .taker = std::move(taker)};
}

void SegmentIntake::GoOn() {
  if (attempt_->result || attempt_->finishing) return;
  if (!attempt_->taker->failure().ok()) return End(attempt_->taker->failure());
  if (!attempt_->taker->complete()) return;
  attempt_->finishing = true;
  attempt_->taker->Finish([this](const absl::Status& result) { End(result); });
}

void SegmentIntake::End(const absl::Status& result) {
  attempt_->finishing = false;
  attempt_->result = result;
  if (result.ok()) return;
  next_attempt_ = env_.clock.Steady() + kBetweenAttempts;
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "segments_not_taken",
                   {{"shard", options_.shard_name},
                    {"from", attempt_->leader},
                    {"why", result},
                    {"effect", "this replica is not filled yet, and tries again"}});
}

void SegmentIntake::OnChunk(const StoreChunk& chunk) {
  if (attempt_) attempt_->taker->OnChunk(chunk);
}

void SegmentIntake::Tick(LogIndex committed) {
  if (!attempt_) return;
  if (attempt_->offered <= committed && !changed_ && !IsBusy()) return attempt_.reset();
  attempt_->taker->Tick();
}

bool SegmentIntake::waiting() const {
  return attempt_ && attempt_->result != absl::OkStatus() && env_.clock.Steady() < held_at_ + kOfferStands;
}

}  // namespace fulmar::log
