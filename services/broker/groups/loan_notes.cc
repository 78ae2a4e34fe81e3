#include "services/broker/groups/loan_notes.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

constexpr size_t kMaxNotesInRecord = 256;

std::string EncodeLoanNote(const LentQueue& queue, const std::optional<LoanNote>& note, uint64_t sequence) {
  index::QueueProgress row;
  row.group = queue.group;
  row.queue = queue.queue;
  row.instance = absl::StrCat(queue.topic, " ", queue.instance);
  row.sequence = sequence;
  row.deleted = !note;
  if (note) {
    row.cursor = note->topic_id;
    row.members.push_back(
        {.sql = note->is_fenced, .expression = note->lock_owner, .max_bytes = note->is_outdated ? 1U : 0U});
  }
  return index::Encode(row);
}

// Nullopt: the row is no note.
std::optional<LentQueue> LentQueueOf(const ShardState::ProgressId& id) {
  const size_t space = id.instance.find(' ');
  if (id.queue.topic_id != 0 || space == std::string::npos) return std::nullopt;
  LentQueue queue{.group = id.group, .topic = id.instance.substr(0, space), .queue = id.queue.queue};
  if (!absl::SimpleAtoi(id.instance.substr(space + 1), &queue.instance)) return std::nullopt;
  return queue;
}

}  // namespace

absl::btree_map<LentQueue, LoanNote> LoanNotes::Start() {
  unwritten_.clear();
  absl::btree_map<LentQueue, LoanNote> notes;
  for (const ShardState::ProgressId& id : context_.state.LoggedProgressOf(/*topic_id=*/0)) {
    const std::optional<LentQueue> queue = LentQueueOf(id);
    if (!queue) continue;
    sequence_ = std::max(sequence_, context_.state.logged_progress().at(id).sequence);
    const absl::StatusOr<index::QueueProgress> row = context_.state.ReadLoggedProgress(id);
    if (!row.ok() || row->members.empty()) continue;
    notes[*queue] = {.topic_id = static_cast<uint32_t>(row->cursor),
                     .is_fenced = row->members.front().sql,
                     .lock_owner = row->members.front().expression,
                     .is_outdated = row->members.front().max_bytes != 0};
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
    rows.push_back(EncodeLoanNote(it->first, it->second, ++sequence_));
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
