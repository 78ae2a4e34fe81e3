#include "services/index/notes/member_notes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace fulmar::index {
namespace {

// No SQL filter can begin so.
constexpr char kResetPrefix[] = "#reset ";
constexpr char kStepPrefix[] = "#";
constexpr char kDismissedPrefix[] = "#dismissed";

bool IsDismissedNote(const MemberWish& member) { return member.sql && member.expression.starts_with(kDismissedPrefix); }

std::optional<FallbackStep> AsStep(const MemberWish& member) {
  FallbackStep step{.position = {static_cast<int64_t>(member.max_bytes)}};
  absl::string_view text = member.expression;
  if (!member.sql || !absl::ConsumePrefix(&text, kStepPrefix) || !absl::SimpleAtoi(text, &step.offset))
    return std::nullopt;
  return step;
}

}  // namespace

ResetNote ResetNoteOf(const QueueProgress& progress) {
  for (const MemberWish& member : progress.members) {
    absl::string_view text = member.expression;
    if (!member.sql || !absl::ConsumePrefix(&text, kResetPrefix)) continue;
    std::vector<absl::string_view> words = absl::StrSplit(text, ' ');
    words.resize(3);
    ResetNote note;
    note.saved_at = member.max_bytes;
    if (int64_t offset = 0; absl::SimpleAtoi(words[2], &offset)) note.offset = offset;
    if (absl::SimpleAtoi(words[0], &note.term.value) && absl::SimpleAtoi(words[1], &note.at)) return note;
  }
  return {};
}

void AddNote(const ResetNote& note, QueueProgress& progress) {
  std::string text = absl::StrCat(kResetPrefix, note.term.value, " ", note.at);
  if (note.offset) absl::StrAppend(&text, " ", *note.offset);
  progress.members.push_back({.sql = true, .expression = std::move(text), .max_bytes = note.saved_at});
}

std::vector<FallbackStep> FallbackStepsOf(const QueueProgress& progress) {
  std::vector<FallbackStep> steps;
  for (const MemberWish& member : progress.members) {
    if (const std::optional<FallbackStep> step = AsStep(member)) steps.push_back(*step);
  }
  return steps;
}

void AddNote(const FallbackStep& step, QueueProgress& progress) {
  progress.members.push_back({.sql = true,
                              .expression = absl::StrCat(kStepPrefix, step.offset),
                              .max_bytes = static_cast<uint64_t>(step.position.value)});
}

bool HasStepsBeyond(LogPosition reach, const QueueProgress& progress) {
  return std::any_of(progress.members.begin(), progress.members.end(), [reach](const MemberWish& member) {
    const std::optional<FallbackStep> step = AsStep(member);
    return step.has_value() && step->position > reach;
  });
}

std::optional<int64_t> TakeStepsBeyond(LogPosition reach, QueueProgress& progress) {
  std::optional<int64_t> lowest;
  std::erase_if(progress.members, [&](const MemberWish& member) {
    const std::optional<FallbackStep> step = AsStep(member);
    if (!step.has_value() || step->position <= reach) return false;
    lowest = std::min(step->offset, lowest.value_or(step->offset));
    return true;
  });
  return lowest;
}

std::vector<OffsetRange> DismissedIn(const QueueProgress& progress) {
  const auto note = std::ranges::find_if(progress.members, IsDismissedNote);
  if (note == progress.members.end()) return {};
  const std::vector<absl::string_view> words = absl::StrSplit(note->expression, ' ');
  std::vector<OffsetRange> ranges;
  for (size_t i = 1; i + 1 < words.size(); i += 2) {
    OffsetRange range;
    if (!absl::SimpleAtoi(words[i], &range.begin) || !absl::SimpleAtoi(words[i + 1], &range.end)) return {};
    ranges.push_back(range);
  }
  return ranges;
}

void SetDismissed(const std::vector<OffsetRange>& ranges, QueueProgress& progress) {
  std::erase_if(progress.members, IsDismissedNote);
  if (ranges.empty()) return;
  std::string text = kDismissedPrefix;
  for (const OffsetRange& range : ranges) absl::StrAppend(&text, " ", range.begin, " ", range.end);
  progress.members.push_back({.sql = true, .expression = std::move(text)});
}

}  // namespace fulmar::index
