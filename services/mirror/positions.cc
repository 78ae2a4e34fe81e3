#include "services/mirror/positions.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::mirror {
namespace {

// By how many messages `of` is further than `other`, in the queues in which it is.
int64_t LeadOver(const Positions& other, const Positions& of) {
  int64_t lead = 0;
  for (const auto& [queue, position] : of) {
    const auto found = other.find(queue);
    lead += std::max<int64_t>(position - (found == other.end() ? 0 : found->second), 0);
  }
  return lead;
}

}  // namespace

std::string PositionCopy::MovedFileOf(const std::string& group) const {
  return absl::StrCat(moved_dir_, "/", FileNameOf(group));
}

absl::StatusOr<bool> PositionCopy::Turn(const std::vector<TargetQueue>& queues, const ByGroup& consumed,
                                        absl::FunctionRef<absl::Status()> save_notes) {
  std::vector<Group> groups;
  for (const auto& [name, positions] : consumed) {
    groups.push_back({name, positions, notes_[name]});
    Group& group = groups.back();
    FULMAR_RETURN_IF_ERROR(Look(queues, group));
    if (group.progress.has_moved) continue;
    PlanScans(group);
    FULMAR_RETURN_IF_ERROR(NotePositions(group));
    FULMAR_RETURN_IF_ERROR(NoteSkips(group));
  }
  scanned_for_.clear();
  FULMAR_RETURN_IF_ERROR(Scan(queues, groups));
  FULMAR_RETURN_IF_ERROR(save_notes());
  bool is_settled = true;
  for (Group& group : groups) {
    for (Part& part : group.parts) {
      FULMAR_ASSIGN_OR_RETURN(const bool is_moved, Move(group, part));
      is_settled = is_settled && is_moved;
    }
  }
  progress_.clear();
  for (Group& group : groups) {
    Count(group);
    progress_[group.name] = group.progress;
    if (!group.progress.has_moved) scanned_for_[group.name] = group.consumed;
  }
  FULMAR_RETURN_IF_ERROR(save_notes());
  return is_settled;
}

absl::Status PositionCopy::Look(const std::vector<TargetQueue>& queues, Group& group) {
  for (const TargetQueue& queue : queues) {
    FULMAR_ASSIGN_OR_RETURN(const Target::GroupPlace place, target_.EndConsumed(group.name, queue, {}));
    group.parts.push_back({queue, place, scanned_[{group.name, queue.name()}]});
  }
  const std::string file = MovedFileOf(group.name);
  FULMAR_ASSIGN_OR_RETURN(group.progress.has_moved, files_.Exists(file));
  if (!group.progress.has_moved) {
    FULMAR_ASSIGN_OR_RETURN(group.progress.has_moved, IsUsedInFulmar(group));
    if (group.progress.has_moved) {
      FULMAR_RETURN_IF_ERROR(files_.Open(file, common::OpenMode::kCreateOrOpen).status());
      FULMAR_RETURN_IF_ERROR(files_.SyncDir(moved_dir_));
      FULMAR_LOG(kInfo, "mirror_group_has_moved", {{"group", group.name}, {"file", file}});
    }
  }
  for (const Part& part : group.parts) {
    group.note.acknowledged[part.queue.name()] = part.place.acknowledged;
    // The file says it from now on, so that the operator can hand the group back by deleting that.
    if (part.place.had_consumer)
      FULMAR_RETURN_IF_ERROR(target_.EndConsumed(group.name, part.queue, {.forgets_consumer = true}).status());
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> PositionCopy::IsUsedInFulmar(const Group& group) {
  for (const Part& part : group.parts) {
    if (part.place.has_members || part.place.had_consumer) return true;
    if (const auto known = group.note.acknowledged.find(part.queue.name()); known != group.note.acknowledged.end()) {
      if (part.place.acknowledged > known->second) return true;
    } else if (part.place.acknowledged > 0) {
      const Positions& passed = group.note.passed.empty() ? group.consumed : group.note.passed;
      FULMAR_ASSIGN_OR_RETURN(const bool is_ahead, IsAhead(target_, part.queue, part.place.cursor.value_or(0), passed));
      if (is_ahead) return true;
    }
  }
  return false;
}

void PositionCopy::PlanScans(Group& group) {
  GroupNote& note = group.note;
  if (const int64_t sum = LeadOver({}, group.consumed); std::exchange(note.consumed, sum) != sum) note.to.clear();
  const auto before = scanned_for_.find(group.name);
  const bool is_where_it_was = before != scanned_for_.end() && before->second == group.consumed;
  for (Part& part : group.parts) {
    const Target::GroupPlace& place = part.place;
    Scanned& last = part.scanned;
    const int64_t put = note.to.try_emplace(part.queue.name(), place.done).first->second;
    const bool was_reset = place.cursor && place.done < put;
    if (!place.cursor || place.done != last.done || was_reset != last.was_reset) {
      last = {.resume = {.offset = place.cursor.value_or(0)}, .was_reset = was_reset};
    } else if (is_where_it_was && (last.has_seen_enough || last.end == place.end)) {
      continue;
    }
    part.scan.emplace(group.consumed, last.resume);
  }
}

// After a reset in RocketMQ, the group is ahead in Fulmar until it has caught up, or has been reset here as far.
absl::Status PositionCopy::NotePositions(Group& group) {
  Positions& passed = group.note.passed;
  bool has_followed = LeadOver(group.consumed, passed) > 0 &&
                      std::ranges::any_of(group.parts, [](const Part& part) { return part.scanned.was_reset; });
  for (auto part = group.parts.begin(); has_followed && part != group.parts.end(); ++part) {
    const int64_t cursor = part->place.cursor.value_or(0);
    FULMAR_ASSIGN_OR_RETURN(const bool is_ahead, IsAhead(target_, part->queue, cursor, group.consumed));
    has_followed = !is_ahead && part->place.done == cursor;
  }
  for (const auto& [queue, position] : group.consumed) {
    passed[queue] = has_followed ? position : std::max(passed[queue], position);
    group.progress.ahead += passed[queue] - position;
  }
  return absl::OkStatus();
}

absl::Status PositionCopy::NoteSkips(Group& group) {
  for (const Part& part : group.parts) {
    const std::pair key(group.name, part.queue.name());
    if (!part.was_changed && !skipping_.contains(key)) continue;
    FULMAR_ASSIGN_OR_RETURN(const bool skips,
                            IsAhead(target_, part.queue, part.place.cursor.value_or(0), group.note.passed));
    skips ? void(skipping_.insert(key)) : void(skipping_.erase(key));
    group.progress.skips = group.progress.skips || skips;
  }
  return absl::OkStatus();
}

absl::Status PositionCopy::Scan(const std::vector<TargetQueue>& queues, std::vector<Group>& groups) {
  for (size_t at = 0; at < queues.size() && !groups.empty(); ++at) {
    std::vector<QueueScan*> scans;
    for (Group& group : groups) {
      if (std::optional<QueueScan>& scan = group.parts[at].scan) scans.push_back(&*scan);
    }
    FULMAR_RETURN_IF_ERROR(QueueScan::RunAll(target_, queues[at], groups.back().parts[at].place.end, scans));
    for (Group& group : groups) {
      Part& part = group.parts[at];
      if (part.scan && !part.scanned.was_reset) part.requests = part.scan->Requests(part.place.cursor);
      // If an answer is lost, what the mirror has ended must not look like the work of a consumer.
      if (!part.requests.empty()) group.note.acknowledged.erase(part.queue.name());
    }
  }
  return absl::OkStatus();
}

// False: the group has changed in Fulmar since the mirror has looked.
absl::StatusOr<bool> PositionCopy::Move(Group& group, Part& part) {
  if (!part.scan) return true;
  Target::GroupPlace place = part.place;
  bool is_moved = true;
  for (Target::Consumed& request : part.requests) {
    request.done = place.done;
    FULMAR_ASSIGN_OR_RETURN(const Target::GroupPlace after, target_.EndConsumed(group.name, part.queue, request));
    is_moved = after.was_moved;
    if (!is_moved) break;
    place = after;
  }
  group.note.acknowledged[part.queue.name()] = place.acknowledged;
  if (!part.scanned.was_reset) group.note.to[part.queue.name()] = place.done;
  part.scanned = {.done = is_moved ? place.done : -1,
                  .end = part.place.end,
                  .resume = part.scan->resume(),
                  .has_seen_enough = part.scan->has_seen_enough(),
                  .was_reset = part.scanned.was_reset,
                  .repeats = part.scan->Repeats(place.done)};
  return is_moved;
}

void PositionCopy::Count(Group& group) {
  GroupProgress& progress = group.progress;
  if (!progress.has_moved) {
    for (const Part& part : group.parts) {
      (part.scanned.was_reset ? progress.replayed : progress.repeats) += part.scanned.repeats;
      progress.direct += part.scanned.resume.direct;
    }
    return;
  }
  int64_t lag = 0;
  for (const Part& part : group.parts) {
    if (part.place.has_members) return;  // No switch lies before it, of which anybody could be warned.
    lag += part.place.end - part.place.done;
  }
  progress.repeats = std::min(lag, LeadOver(group.note.passed, group.consumed));
}

}  // namespace fulmar::mirror
