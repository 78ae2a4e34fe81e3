#include "services/log/format/raft_state.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/log/format/coding.h"
#include "services/log/format/frame.h"
#include "services/log/format/segment_names.h"

namespace fulmar::log {
namespace {

constexpr uint64_t kMagic = 0x31544641524D4C46;  // "FLMRAFT1"
constexpr uint32_t kVersion = 1;
constexpr size_t kVersionAt = 8, kCrcAt = 12, kSequenceAt = 16, kTermAt = 24, kVoteAt = 32, kNodeAt = 40,
                 kCommittedAt = 48, kCommittedEndAt = 56, kMembersIndexAt = 64, kAutoLeaveAt = 72, kCountsAt = 76,
                 kNameBytesAt = 92, kListsAt = 96;
constexpr size_t kMaxMembers = 64;  // per list
constexpr size_t kReplacedByAt = kRaftStateSlotBytes - 32;
constexpr size_t kFolderAt = 2400, kRosterBytesAt = 2408, kRosterAt = 2412;
static_assert(kListsAt + kMaxShardNameBytes + 4 * kMaxMembers * 8 <= kFolderAt && kRosterAt + kMaxRosterBytes <= kReplacedByAt);

uint32_t SlotCrc(std::string_view slot) {
  return common::Crc32cExtend(common::Crc32c(slot.substr(0, kCrcAt)), slot.substr(kSequenceAt));
}

constexpr uint64_t kFirstSlot = 0, kSecondSlot = kRaftStateSlotBytes;

absl::Status WriteSlot(common::File& file, uint64_t offset, std::string_view bytes) {
  FULMAR_RETURN_IF_ERROR(file.PWrite(offset, bytes));
  return file.Sync();
}

}  // namespace

std::string EncodeRaftStateSlot(const RaftStateSlot& slot) {
  const RaftState& state = slot.state;
  FULMAR_CHECK(state.shard_name.size() <= kMaxShardNameBytes, state.shard_name);
  std::string bytes(kRaftStateSlotBytes, '\0');
  char* const out = bytes.data();
  Put<uint64_t>(out, kMagic);
  Put<uint32_t>(out + kVersionAt, kVersion);
  Put<uint64_t>(out + kSequenceAt, slot.sequence);
  Put<int64_t>(out + kTermAt, state.term.value);
  Put<uint64_t>(out + kVoteAt, state.vote);
  Put<uint64_t>(out + kNodeAt, state.node_id);
  Put<int64_t>(out + kCommittedAt, state.committed.value);
  Put<int64_t>(out + kCommittedEndAt, state.committed_end.value);
  Put<int64_t>(out + kMembersIndexAt, state.members_index.value);
  Put<uint32_t>(out + kAutoLeaveAt, state.auto_leave ? 1 : 0);
  Put<uint32_t>(out + kNameBytesAt, static_cast<uint32_t>(state.shard_name.size()));
  char* count = out + kCountsAt;
  char* list = out + kListsAt;
  for (const auto* members : {&state.voters, &state.learners, &state.voters_outgoing, &state.learners_next}) {
    FULMAR_CHECK(members->size() <= kMaxMembers);
    Put<uint32_t>(count, static_cast<uint32_t>(members->size()));
    count += sizeof(uint32_t);
    for (const uint64_t member : *members) {
      Put<uint64_t>(list, member);
      list += sizeof(member);
    }
  }
  std::copy(state.shard_name.begin(), state.shard_name.end(), list);
  const std::string roster = EncodeRoster(state.roster);
  FULMAR_CHECK(roster.size() <= kMaxRosterBytes);
  Put<uint64_t>(out + kFolderAt, state.folder);
  Put<uint32_t>(out + kRosterBytesAt, static_cast<uint32_t>(roster.size()));
  std::copy(roster.begin(), roster.end(), out + kRosterAt);
  if (state.replaced_by.has_value()) {
    Put<int64_t>(out + kReplacedByAt, state.replaced_by->index.value);
    Put<int64_t>(out + kReplacedByAt + 8, state.replaced_by->term.value);
    Put<int64_t>(out + kReplacedByAt + 16, state.replaced_by->position.value);
    Put<int64_t>(out + kReplacedByAt + 24, state.replaced_by->time_ms);
  }
  Put<uint32_t>(out + kCrcAt, SlotCrc(bytes));
  return bytes;
}

std::optional<RaftStateSlot> ParseRaftStateSlot(std::string_view bytes) {
  if (bytes.size() < kRaftStateSlotBytes) return std::nullopt;
  bytes = bytes.substr(0, kRaftStateSlotBytes);
  const char* const in = bytes.data();
  if (Get<uint64_t>(in) != kMagic || Get<uint32_t>(in + kVersionAt) != kVersion ||
      Get<uint32_t>(in + kCrcAt) != SlotCrc(bytes))
    return std::nullopt;
  RaftStateSlot slot;
  RaftState& state = slot.state;
  slot.sequence = Get<uint64_t>(in + kSequenceAt);
  state.term.value = Get<int64_t>(in + kTermAt);
  state.vote = Get<uint64_t>(in + kVoteAt);
  state.node_id = Get<uint64_t>(in + kNodeAt);
  state.committed.value = Get<int64_t>(in + kCommittedAt);
  state.committed_end.value = Get<int64_t>(in + kCommittedEndAt);
  state.members_index.value = Get<int64_t>(in + kMembersIndexAt);
  state.auto_leave = Get<uint32_t>(in + kAutoLeaveAt) != 0;
  const uint32_t name_bytes = Get<uint32_t>(in + kNameBytesAt);
  if (name_bytes > kMaxShardNameBytes || state.term.value < 0 || state.committed.value < 0 ||
      state.committed_end.value < 0 || state.members_index.value < 0)
    return std::nullopt;
  const char* count = in + kCountsAt;
  const char* list = in + kListsAt;
  for (auto* members : {&state.voters, &state.learners, &state.voters_outgoing, &state.learners_next}) {
    const uint32_t size = Get<uint32_t>(count);
    if (size > kMaxMembers) return std::nullopt;
    count += sizeof(uint32_t);
    for (uint32_t i = 0; i < size; ++i, list += sizeof(uint64_t)) members->push_back(Get<uint64_t>(list));
  }
  state.shard_name.assign(list, name_bytes);
  state.folder = Get<uint64_t>(in + kFolderAt);
  std::optional<Roster> roster = ParseRoster(bytes.substr(kRosterAt, Get<uint32_t>(in + kRosterBytesAt)));
  if (!roster.has_value()) return std::nullopt;
  state.roster = *std::move(roster);
  if (const int64_t index = Get<int64_t>(in + kReplacedByAt); index > 0)
    state.replaced_by = LogStart{.index = {index},
                                 .term = {Get<int64_t>(in + kReplacedByAt + 8)},
                                 .position = {Get<int64_t>(in + kReplacedByAt + 16)},
                                 .time_ms = Get<int64_t>(in + kReplacedByAt + 24)};
  return slot;
}

absl::StatusOr<RaftState> ReadRaftState(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(RaftStatePath(dir)));
  if (!exists) return absl::NotFoundError(RaftStatePath(dir));
  FULMAR_ASSIGN_OR_RETURN(const std::string bytes, common::ReadWholeFile(files, RaftStatePath(dir)));
  // The first slot is written first, so it is never the older one.
  for (size_t at = 0; at < bytes.size(); at += kRaftStateSlotBytes) {
    if (const std::optional<RaftStateSlot> slot = ParseRaftStateSlot(bytes.substr(at))) return slot->state;
  }
  return absl::DataLossError(RaftStatePath(dir) + " is damaged");
}

absl::StatusOr<std::unique_ptr<RaftStateFile>> RaftStateFile::Open(common::Files& files, const std::string& path) {
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<common::File> file, files.Open(path, common::OpenMode::kReadWrite));
  std::string bytes(2 * kRaftStateSlotBytes, '\0');
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file->PRead(0, bytes.size(), bytes.data()));
  const std::string_view read = std::string_view(bytes).substr(0, got);
  std::optional<RaftStateSlot> first = ParseRaftStateSlot(read);
  std::optional<RaftStateSlot> second =
      got > kRaftStateSlotBytes ? ParseRaftStateSlot(read.substr(kRaftStateSlotBytes)) : std::nullopt;
  if (!first.has_value() && !second.has_value())
    return absl::DataLossError(absl::StrCat(path, ": both slots (bytes 0 and ", kRaftStateSlotBytes,
                                            ") are damaged; restore the whole data folder from a backup"));

  // The first slot is written first. If it is damaged, either that write was cut off, and nothing has happened yet that
  // depends on it, or it rotted later, and then the second one says the same.
  const bool whole = first.has_value() && second.has_value() && first->sequence == second->sequence;
  RaftStateSlot slot = !first.has_value()                                           ? *std::move(second)
                       : second.has_value() && second->sequence > first->sequence ? *std::move(second)
                                                                                    : *std::move(first);
  std::string newest = EncodeRaftStateSlot(slot);
  // While the second slot is damaged, the first one is all there is, and stays untouched.
  if (!whole && second.has_value()) FULMAR_RETURN_IF_ERROR(WriteSlot(*file, kFirstSlot, newest));
  if (!whole) FULMAR_RETURN_IF_ERROR(WriteSlot(*file, kSecondSlot, newest));
  std::unique_ptr<RaftStateFile> opened(new RaftStateFile(std::move(file), std::move(slot.state), slot.sequence));
  // What looks whole may be in the page cache only. After a failed sync, even another sync would not write it.
  if (whole) opened->owed_to_second_ = std::move(newest);
  return opened;
}

absl::StatusOr<std::unique_ptr<RaftStateFile>> RaftStateFile::Create(common::Files& files, const std::string& path,
                                                                     RaftState state) {
  // Under another name until it is whole: a crash in between must not leave a file that looks damaged.
  const std::string fresh = absl::StrCat(path, ".new");
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<common::File> file, files.Open(fresh, common::OpenMode::kCreateOrOpen));
  const std::string bytes = EncodeRaftStateSlot({.sequence = 1, .state = state});
  for (const uint64_t offset : {kFirstSlot, kSecondSlot}) FULMAR_RETURN_IF_ERROR(WriteSlot(*file, offset, bytes));
  FULMAR_RETURN_IF_ERROR(files.Rename(fresh, path));
  return std::unique_ptr<RaftStateFile>(new RaftStateFile(std::move(file), std::move(state), 1));
}

absl::Status RaftStateFile::Write(const RaftState& state) {
  if (!owed_to_second_.empty()) FULMAR_RETURN_IF_ERROR(WriteSlot(*file_, kSecondSlot, owed_to_second_));
  owed_to_second_.clear();
  // A failed attempt uses up its sequence, so that slots with the same one say the same.
  std::string bytes = EncodeRaftStateSlot({.sequence = ++sequence_, .state = state});
  FULMAR_RETURN_IF_ERROR(WriteSlot(*file_, kFirstSlot, bytes));
  owed_to_second_ = std::move(bytes);
  FULMAR_RETURN_IF_ERROR(WriteSlot(*file_, kSecondSlot, owed_to_second_));
  owed_to_second_.clear();
  state_ = state;
  return absl::OkStatus();
}

}  // namespace fulmar::log
