#include "services/offset/stored_progress.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"
#include "services/index/notes/progress_notes.h"
#include "services/offset/core/joined.h"

namespace fulmar::offset {

namespace {

constexpr size_t kMaxProgressInRecord = 128;  // It is applied in one step.

// Whether one step can encode them.
bool IsSmall(const StoredProgress::Entries& entries) {
  int64_t left = common::kVisitsPerSlice;
  for (const index::QueueProgress& entry : entries) {
    left -= static_cast<int64_t>(1 + (index::EntriesOf(entry) / 16));
    if (left <= 0) return false;
  }
  return true;
}

absl::Status CheckEntries(const StoredProgress::Entries& entries) {
  for (const index::QueueProgress& entry : entries) {
    FULMAR_RETURN_IF_ERROR(index::CheckProgress(entry));
    if (index::IdInHiddenName(entry.group) == 0) FULMAR_RETURN_IF_ERROR(index::CheckGroupName(entry.group));
  }
  return absl::OkStatus();
}

}  // namespace

bool StoredProgress::IsWanted(const index::QueueProgress& entry) const {
  if (entry.deleted || index::IsLineage(entry)) return true;
  return context_.state.FindGroup(entry.group) != nullptr && !rounds_.IsEndingGroup(entry.group) &&
         context_.state.HasTopicId(entry.topic_id) && !rounds_.IsEndingTopic(entry.topic_id);
}

void StoredProgress::Write(index::ShardLog shard, Term term, Entries entries, index::DoneStatus done) {
  if (const absl::Status checked = CheckEntries(entries); !checked.ok()) return std::move(done)(checked);
  appender_.WhenOpen([this, shard = std::move(shard), term, entries = std::move(entries),
                      done = std::move(done)](const absl::Status& open) mutable {
    if (!open.ok()) return std::move(done)(open);
    const absl::StatusOr<Term> claim = claimants_.AdmitWriter(shard, term);
    if (!claim.ok()) {
      ++counts_.fenced;
      return std::move(done)(claim.status());
    }
    counts_.dropped_entries +=
        std::erase_if(entries, [this](const index::QueueProgress& entry) { return !IsWanted(entry); });
    ++counts_.writes;
    counts_.written_entries += entries.size();
    if (entries.empty()) return std::move(done)(absl::OkStatus());
    Append({.shard = claimants_.RowsOf(shard), .term = *claim}, std::move(entries), std::move(done));
  });
}

// A record stays small, whatever one call brings. The entries are independent, and a caller that sees an error writes
// all of them again.
void StoredProgress::Append(ProgressRecord record, Entries entries, index::DoneStatus done) {
  const Joined all([done = std::move(done)](const absl::Status& status) mutable {
    // The log says Aborted when it has lost its leader. To a writer, that code would mean that the service has lost
    // data.
    std::move(done)(absl::IsAborted(status) ? errors::HaNotAvailable(status.message()) : status);
  });
  size_t bytes = 0;
  const auto append = [&] {
    appender_.Append(log::RecordType::kProgress, Encode(record), all.Part());
    record.entries.clear();
    bytes = 0;
  };
  for (index::QueueProgress& entry : entries) {
    const size_t more = index::MaxEncodedBytes(entry);
    if ((bytes > 0 && bytes + more > context_.options.max_progress_record_bytes) ||
        record.entries.size() == kMaxProgressInRecord)
      append();
    bytes += more;
    record.entries.push_back(std::move(entry));
  }
  append();
  all.Close();
}

void StoredProgress::ReadAll(const index::ShardLog& shard, Term term, index::Done<Entries> done) {
  const absl::StatusOr<Term> claim = claimants_.AdmitWriter(shard, term);
  if (!claim.ok()) return std::move(done)(claim.status());
  ReadClaimed(shard, *claim, std::move(done));
}

// All progress of a shard is too much for one step, so a reader thread gets it. Only this claimant can write meanwhile.
void StoredProgress::ReadClaimed(const index::ShardLog& shard, Term claim, index::Done<Entries> done) const {
  using Claimed = absl::StatusOr<Entries>;
  auto answer = [this, shard, claim, leadership = leadership_.id(), done = std::move(done)](Claimed claimed) mutable {
    if (!leadership_.leads() || leadership != leadership_.id())  // Its index may have been replaced meanwhile.
      return std::move(done)(absl::UnavailableError("this replica stopped leading while it read the progress"));
    if (const absl::Status fenced = claimants_.CheckNotFenced(shard, claim); !fenced.ok())
      return std::move(done)(fenced);
    if (!claimed.ok() || IsSmall(*claimed)) return std::move(done)(std::move(claimed));
    context_.env.reader.Post(
        [claimed = std::move(claimed), done = std::move(done)]() mutable { std::move(done)(std::move(claimed)); });
  };
  context_.env.reader.Post([&back = context_.env.shard, copy = context_.state.CopyOf("t"),
                            rows = claimants_.RowsOf(shard), answer = std::move(answer)]() mutable {
    const auto state = std::move(copy)();
    back.Post([claimed = state.ok() ? (*state)->ReadClaimed(rows) : Claimed(state.status()),
               answer = std::move(answer)]() mutable { answer(std::move(claimed)); });
  });
}

// This runs on the shard executor, because the reader thread is busy with the answer to the claim.
void StoredProgress::ReadGroup(const index::ShardLog& shard, Term term, const std::string& group,
                               index::Done<Entries> done) const {
  if (!claimants_.HasClaimed(shard, term))
    return std::move(done)(
        absl::AbortedError(absl::StrCat("shard '", shard.name, "' is not claimed by term ", term.value)));
  std::move(done)(context_.state.ReadClaimedGroup(claimants_.RowsOf(shard), group));
}

}  // namespace fulmar::offset
