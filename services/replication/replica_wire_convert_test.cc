// The hand-written bytes against the generated code, in both directions.

#include <string>

#include "fulmar/replication/v1/replication.pb.h"
#include "gtest/gtest.h"
#include "services/common/grpc/quiet_protobuf.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/test_seed.h"
#include "services/replication/replica_wire.h"

namespace fulmar::replication {
namespace {

using common::SharedBytes;

class ReplicaWireTest : public ::testing::Test {
 protected:
  uint64_t Below(uint64_t bound) { return common::RandomBelow(random_, bound); }
  std::string Bytes(size_t most) {
    std::string bytes(Below(most), '\0');
    random_.Fill(bytes.data(), bytes.size());
    return bytes;
  }
  int64_t Number() { return Below(3) == 0 ? 0 : static_cast<int64_t>(random_.Next() >> Below(64)); }

  v1::ReplicaMessage AnyMessage() {
    v1::ReplicaMessage message;
    message.set_shard(Below(4) == 0 ? "" : "shard-ü");
    message.set_from(static_cast<uint64_t>(Number()));
    message.set_to(static_cast<uint64_t>(Number()));
    message.set_raft(Bytes(200));
    message.set_log_begin(Number());
    message.set_log_begin_since(Number());
    message.set_log(static_cast<uint64_t>(Number()));
    message.set_store_format(3);
    message.set_offered_with_far(Number());
    message.set_newest_format_version(static_cast<uint32_t>(Number()));
    if (Below(2) == 0) {
      message.mutable_history()->set_id(static_cast<uint64_t>(Number()) | 1);
      message.mutable_history()->set_cluster(static_cast<uint64_t>(Number()));
      message.mutable_history()->set_parent(static_cast<uint64_t>(Number()));
      message.mutable_history()->set_first_term(Number() & INT64_MAX);
    }
    message.set_folder(static_cast<uint64_t>(Number()));
    message.set_members_index(Number());
    message.set_folder_of_receiver(static_cast<uint64_t>(Number()));
    for (uint64_t i = Below(4); i > 0; --i) {
      v1::EntryPayload* const payload = message.add_payloads();
      payload->set_index(Number());
      payload->set_term(Number());
      payload->set_position(Number());
      if (Below(2) == 0) payload->set_checksum(static_cast<uint32_t>(Number()));
      payload->set_bytes(Bytes(Below(2) == 0 ? 10 : 10'000));
    }
    if (Below(3) == 0) {
      v1::DiskReport* const disk = message.mutable_disk();
      disk->set_replica(1 + static_cast<uint64_t>(Number()) / 2);
      disk->set_free_bytes(static_cast<uint64_t>(Number()));
      disk->set_full(Below(2) == 0);
    }
    if (Below(3) == 0) {
      v1::Vitals* const vitals = message.mutable_vitals();
      vitals->set_replica(1 + static_cast<uint64_t>(Number()) / 2);
      vitals->set_write_micros(static_cast<uint64_t>(Number()));
      vitals->set_writes_slowly(Below(2) == 0);
      vitals->set_unreached_micros(static_cast<uint64_t>(Number()));
      vitals->set_damaged(Below(2) == 0);
      vitals->set_wrong_clock(Below(2) == 0);
      vitals->set_is_short(Below(2) == 0);
    }
    if (Below(3) == 0) {
      v1::StoreChunk* const chunk = message.mutable_store_chunk();
      chunk->set_copy(1 + static_cast<uint64_t>(Number()) / 2);
      chunk->set_number(static_cast<uint64_t>(Number()));
      chunk->set_asked_by(static_cast<uint64_t>(Number()));
      chunk->set_applied(Number());
      chunk->set_last(Below(2) == 0);
      chunk->set_far_segments(Below(2) == 0);
      chunk->set_frames_from(Number());
      chunk->set_frames_at(Number());
      chunk->set_checksum(static_cast<uint32_t>(Number()));
      chunk->set_rows(Bytes(Below(2) == 0 ? 10 : 10'000));
    }
    return message;
  }

  const uint64_t seed_ = sim::TestSeed();
  sim::SeededRandom random_{seed_};
  const common::QuietProtobuf quiet_;  // damaged bytes are what some tests want
};

v1::ReplicaMessage ToProto(const Sender& from, const log::ReplicaMessage& in) {
  v1::ReplicaMessage out;
  out.set_shard(std::string(from.shard));
  out.set_from(from.id);
  out.set_to(in.to);
  out.set_raft(in.raft);
  out.set_log_begin(in.log_begin.value);
  out.set_log_begin_since(in.log_begin_since.value);
  out.set_log(from.log);
  out.set_newest_format_version(from.newest_format_version);
  out.set_store_format(3);
  out.set_offered_with_far(in.offered_with_far.value);
  if (const History& history = in.standing.history; history != History()) {
    out.mutable_history()->set_id(history.id);
    out.mutable_history()->set_cluster(history.cluster);
    out.mutable_history()->set_parent(history.parent);
    out.mutable_history()->set_first_term(history.first_term.value);
  }
  out.set_folder(in.standing.folder);
  out.set_members_index(in.standing.members_index.value);
  out.set_folder_of_receiver(in.standing.folder_of_receiver);
  if (const log::Vitals& vitals = in.vitals; vitals != log::Vitals()) {
    out.mutable_vitals()->set_replica(vitals.replica);
    out.mutable_vitals()->set_write_micros(static_cast<uint64_t>(absl::ToInt64Microseconds(vitals.write_time)));
    out.mutable_vitals()->set_writes_slowly(vitals.writes_slowly);
    out.mutable_vitals()->set_unreached_micros(static_cast<uint64_t>(absl::ToInt64Microseconds(vitals.unreached)));
    out.mutable_vitals()->set_damaged(vitals.damaged);
    out.mutable_vitals()->set_wrong_clock(vitals.wrong_clock);
    out.mutable_vitals()->set_is_short(vitals.is_short);
  }
  for (const log::ReplicaPayload& payload : in.payloads) {
    v1::EntryPayload* const to = out.add_payloads();
    to->set_index(payload.index.value);
    to->set_term(payload.term.value);
    to->set_position(payload.position.value);
    if (payload.checksum.has_value()) to->set_checksum(*payload.checksum);
    to->set_bytes(std::string(payload.bytes.view()));
  }
  if (in.disk.replica != 0) {  // nobody sends one without
    out.mutable_disk()->set_replica(in.disk.replica);
    out.mutable_disk()->set_free_bytes(in.disk.free_bytes);
    out.mutable_disk()->set_full(in.disk.full);
  }
  const log::StoreChunk& chunk = in.store_chunk;
  if (chunk.copy != 0) {  // nobody sends one without
    v1::StoreChunk* const to = out.mutable_store_chunk();
    to->set_copy(chunk.copy);
    to->set_number(chunk.number);
    to->set_asked_by(chunk.asked_by);
    to->set_applied(chunk.applied.value);
    to->set_last(chunk.last);
    to->set_far_segments(chunk.far_segments);
    to->set_frames_from(chunk.frames_from.value);
    to->set_frames_at(chunk.frames_at.value);
    to->set_checksum(chunk.checksum);
    to->set_rows(std::string(chunk.rows.view()));
  }
  return out;
}

TEST_F(ReplicaWireTest, WhatIsWrittenIsWhatTheGeneratedCodeReads) {
  for (int round = 0; round < 2000; ++round) {
    const v1::ReplicaMessage expected = AnyMessage();
    const SharedBytes bytes(expected.SerializeAsString());
    Sender from;
    log::ReplicaMessage message;
    ASSERT_TRUE(DecodeReplicaMessage(bytes, from, message)) << expected.DebugString();
    ASSERT_EQ(ToProto(from, message).SerializeAsString(), bytes.view());

    std::string written;
    for (const common::OutBytes& part : EncodeReplicaMessage(from, message)) written += part.Flat();

    v1::ReplicaMessage read;  // payloads come last, whatever their numbers
    ASSERT_TRUE(read.ParseFromString(written));
    ASSERT_EQ(read.SerializeAsString(), bytes.view()) << expected.DebugString();
  }
}

TEST_F(ReplicaWireTest, PayloadsAreNotCopiedInEitherDirection) {
  const SharedBytes payload(std::string(5000, 'x'));
  log::ReplicaMessage message{.to = 2, .raft = "raft"};
  message.payloads.push_back({{7}, {3}, {4096}, payload});
  const std::vector<common::OutBytes> parts = EncodeReplicaMessage({"shard", 1}, message);

  ASSERT_EQ(parts.size(), 1u);
  EXPECT_EQ(parts[0].body.view().data(), payload.view().data());

  const SharedBytes bytes(parts[0].Flat());
  Sender from;
  log::ReplicaMessage read;
  ASSERT_TRUE(DecodeReplicaMessage(bytes, from, read));
  EXPECT_EQ(read.payloads[0].bytes.view().data(), bytes.view().data() + bytes.size() - 5000);
}

TEST_F(ReplicaWireTest, DamagedBytesAreTakenAsTheGeneratedParserTakesThem) {
  int refused = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = AnyMessage().SerializeAsString();
    if (bytes.empty()) continue;
    bytes[Below(bytes.size())] = static_cast<char>(Below(256));
    if (Below(4) == 0) bytes.resize(Below(bytes.size()));
    v1::ReplicaMessage expected;
    const bool is_message = expected.ParseFromString(bytes);
    expected.DiscardUnknownFields();
    expected.set_store_format(3);  // Only version 0.4.0 reads it.
    if (expected.store_chunk().copy() == 0) expected.clear_store_chunk();
    if (expected.disk().replica() == 0) expected.clear_disk();
    if (expected.vitals().ByteSizeLong() == 0) expected.clear_vitals();
    if (expected.history().ByteSizeLong() == 0) expected.clear_history();

    Sender from;
    log::ReplicaMessage message;
    const SharedBytes shared(bytes);
    const bool taken = DecodeReplicaMessage(shared, from, message);

    refused += taken ? 0 : 1;
    if (is_message) {
      ASSERT_TRUE(taken) << expected.DebugString();
      ASSERT_EQ(ToProto(from, message).SerializeAsString(), expected.SerializeAsString());
    }
  }
  EXPECT_GT(refused, 100);
}

}  // namespace
}  // namespace fulmar::replication
