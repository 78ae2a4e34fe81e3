#include "services/broker/members/loan_notes.h"

#include <algorithm>
#include <utility>

#include "services/broker/state/records.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

constexpr size_t kMaxNotesInRecord = 256;

std::optional<LentQueue> LentQueueOf(const ShardState::ProgressId& id) {
  return index::LentQueueOfRow(id.group, id.queue, id.instance);
}

}  // namespace

absl::btree_map<LentQueue, LoanNote> LoanNotes::Start() {
  unwritten_.clear();
  absl::btree_map<LentQueue, LoanNote> notes;
  for (const ShardState::ProgressId& id : context_.state.LoggedNotes()) {
    const std::optional<LentQueue> queue = LentQueueOf(id);
    if (!queue) continue;
    sequence_ = std::max(sequence_, context_.state.logged_progress().at(id).sequence);
    const absl::StatusOr<index::QueueProgress> row = context_.state.ReadLoggedProgress(id);
    if (const std::optional<LoanNote> note = row.ok() ? index::LoanNoteOf(*row) : std::nullopt) notes[*queue] = *note;
  }
  return notes;
}

void LoanNotes::Set(const LentQueue& queue, std::optional<LoanNote> note) {
  unwritten_[queue] = std::move(note);
  Write();
}

void LoanNotes::Write() {
  if (is_writing_) return;
  Unwritten batch;
  std::vector<std::string> rows;
  for (auto it = unwritten_.begin(); it != unwritten_.end() && rows.size() < kMaxNotesInRecord;
       it = unwritten_.erase(it)) {
    const Group* const group = context_.state.FindGroup(it->first.group);
    if (group == nullptr || group->deleting) continue;
    rows.push_back(index::Encode(index::RowOfLoanNote(it->first, it->second, ++sequence_)));
    batch.insert(*it);
  }
  if (rows.empty()) return AnswerWaiting(absl::OkStatus());
  is_writing_ = true;
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(rows), log::Durability::kSync,
                       log::AppendClass::kInternal,
                       [this, batch = std::move(batch)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         OnWritten(std::move(batch), place.status());
                       });
}

void LoanNotes::OnWritten(Unwritten batch, const absl::Status& status) {
  is_writing_ = false;
  if (status.ok()) return Write();
  unwritten_.merge(batch);  // newer notes stay
  AnswerWaiting(absl::IsResourceExhausted(status) ? absl::OkStatus() : errors::HaNotAvailable(status.message()));
}

void LoanNotes::AnswerWaiting(const absl::Status& status) {
  for (DoneStatus& done : std::exchange(waiting_, {})) std::move(done)(status);
}

void LoanNotes::WhenKept(DoneStatus done) {
  waiting_.push_back(std::move(done));
  Write();
}

bool LoanNotes::IsRemoved(const ShardState& state, const ShardState::ProgressId& id) {
  if (!LentQueueOf(id)) return false;
  const absl::StatusOr<index::QueueProgress> row = state.ReadLoggedProgress(id);
  return row.ok() && (row->deleted || !state.groups().contains(id.group));
}

}  // namespace fulmar::broker
