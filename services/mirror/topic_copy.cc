#include "services/mirror/topic_copy.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <optional>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/classic/wire/batch.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"

namespace fulmar::mirror {
namespace {

constexpr absl::Duration kTurn = absl::Seconds(1), kBetweenSaves = absl::Seconds(5);
// A server that is killed forgets the positions of its last moment.
constexpr absl::Duration kMayBeForgotten = absl::Seconds(3);
constexpr size_t kBatchBytes = 1 << 20;
constexpr size_t kMostFound = 10'000'000;  // 150 MB; only a lost checkpoint leads to so many

size_t HashOf(const Origin& origin) { return std::hash<std::string>()(origin.ToText()); }

}  // namespace

const TopicProgress& TopicCopy::Turn(const TopicPlan& plan) {
  progress_.problem = absl::OkStatus();
  const absl::Duration began = env_.clock.Steady();
  if (absl::Status worked = Work(plan); !worked.ok()) {
    open_ = progress_.complete = false;
    progress_.problem = std::move(worked);
    GoBackToConfirmed();
    // If these groups are found further back, that is no reset.
    for (const auto& [group, time] : put_at_) {
      if (time > began - kMayBeForgotten) checkpoint_.groups[group].to.clear();
    }
  }
  Count(plan);
  return progress_;
}

absl::Status TopicCopy::Work(const TopicPlan& plan) {
  if (!loaded_) FULMAR_RETURN_IF_ERROR(Load());
  for (const SourceQueue& queue : plan.queues) {
    const auto [place, is_new] = checkpoint_.places.try_emplace(queue, Place{.number = std::ssize(checkpoint_.places)});
    if (is_new) next_save_ = {};  // a queue must keep its number, or its messages lose their order
    readers_.try_emplace(queue, env_.source, queue, place->second, options_.from_ms);
  }
  if (!open_) FULMAR_RETURN_IF_ERROR(OpenTarget(plan));
  if (env_.clock.Steady() >= next_save_) FULMAR_RETURN_IF_ERROR(Save());
  FULMAR_RETURN_IF_ERROR(CopyMessages(plan));
  const PositionCopy::ByGroup positions = PositionsOf(plan);
  FULMAR_RETURN_IF_ERROR(Confirm());
  return CopyPositions(plan, positions);
}

// Fulmar may have lost what it has acknowledged since. What it still has is found again.
void TopicCopy::GoBackToConfirmed() {
  for (auto& [queue, place] : checkpoint_.places) {
    const auto was = confirmed_.places.find(queue);
    place = was == confirmed_.places.end() ? Place{.number = place.number} : was->second;
  }
  for (auto& [queue, reader] : readers_) reader.Recheck();
  checkpoint_.ends = confirmed_.ends;
  checkpoint_.lasts = confirmed_.lasts;
  found_ = {};
}

// The next turn tries the file's checkpoint. Copying everything again is left to the operator: it also brings back what
// Fulmar has deleted for its age.
absl::Status TopicCopy::Lost(const TargetQueue& queue) {
  confirmed_ = saved_;
  return absl::FailedPreconditionError(
      absl::StrCat("Fulmar's queue ", queue.name(),
                   " lacks copies that it had: it was restored or created again, or is of another cluster. To copy "
                   "what is missing, stop the mirror and delete ",
                   options_.path));
}

absl::Status TopicCopy::CheckTarget() {
  for (const TargetQueue& queue : queues_) {
    const auto known = checkpoint_.lasts.find(queue.name());
    const TargetMark was = known == checkpoint_.lasts.end() ? TargetMark() : known->second;
    if (was.offset < 0 && &queue != &queues_.front()) continue;
    FULMAR_ASSIGN_OR_RETURN(const TargetMark now, env_.target.MarkAt(queue, was.offset));
    for (const auto& [name, any] : checkpoint_.lasts) {  // a new topic may be on another shard
      if (!now.topic_key.empty() && !any.topic_key.empty() && now.topic_key != any.topic_key) return Lost(queue);
    }
    if (now.offset != was.offset) {  // deleted for its age, or lost
      FULMAR_ASSIGN_OR_RETURN(const int64_t end, EndOf(queue));
      if (end <= was.offset) return Lost(queue);
    } else if (now.origin != was.origin || (was.store_ms != 0 && now.store_ms != was.store_ms)) {
      return Lost(queue);
    }
  }
  return absl::OkStatus();
}

// Notes the new last messages, and then checks the old ones: so both are of one history.
absl::Status TopicCopy::Confirm() {
  std::map<std::string, TargetMark> lasts = checkpoint_.lasts;
  const bool has_moved = checkpoint_.places != confirmed_.places;
  for (const TargetQueue& queue : queues_) {
    if (!has_moved && lasts.contains(queue.name())) continue;
    FULMAR_ASSIGN_OR_RETURN(const int64_t end, EndOf(queue));
    TargetMark& last = lasts[queue.name()];
    if (last.offset == end - 1) continue;
    FULMAR_ASSIGN_OR_RETURN(last, env_.target.MarkAt(queue, end - 1));
  }
  FULMAR_RETURN_IF_ERROR(CheckTarget());
  checkpoint_.lasts = std::move(lasts);
  confirmed_ = checkpoint_;
  return absl::OkStatus();
}

absl::Status TopicCopy::Load() {
  const absl::StatusOr<std::string> text = common::ReadWholeFile(env_.files, options_.path);
  if (!absl::IsNotFound(text.status())) {
    const absl::StatusOr<Checkpoint> read = text.ok() ? Checkpoint::Parse(*text) : text.status();
    if (!read.ok())
      return Annotate(read.status(),
                      absl::StrCat(options_.path, " cannot be read; the mirror can go on if you delete it"));
    checkpoint_ = confirmed_ = saved_ = *read;
  }
  loaded_ = true;
  return absl::OkStatus();
}

absl::Status TopicCopy::OpenTarget(const TopicPlan& plan) {
  FULMAR_ASSIGN_OR_RETURN(queues_, env_.target.Open(options_.topic, plan));
  FULMAR_RETURN_IF_ERROR(CheckTarget());
  writable_.clear();
  for (const TargetQueue& queue : queues_) {
    FULMAR_RETURN_IF_ERROR(FindCopies(queue));
    if (queue.writable) writable_.push_back(queue);
  }
  compared_survey_ = -1;
  open_ = true;
  return absl::OkStatus();
}

absl::StatusOr<int64_t> TopicCopy::EndOf(const TargetQueue& queue) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t end, env_.target.End(queue));
  if (end < checkpoint_.ends[queue.name()]) return Lost(queue);
  return end;
}

absl::Status TopicCopy::FindCopies(const TargetQueue& queue) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t end, EndOf(queue));
  for (int64_t offset = checkpoint_.ends[queue.name()]; offset < end && found_.size() < kMostFound;) {
    FULMAR_ASSIGN_OR_RETURN(const Target::Page page, env_.target.Origins(queue, offset));
    for (const auto& [ignored, origin] : page.messages) {
      const auto place = origin ? checkpoint_.places.find(origin->queue) : checkpoint_.places.end();
      if (place == checkpoint_.places.end()) continue;
      if (origin->offset >= place->second.next || origin->store_ms > place->second.last_ms)
        found_.insert(HashOf(*origin));
    }
    offset = page.next > offset ? page.next : end;
  }
  return absl::OkStatus();
}

absl::Status TopicCopy::Save() {
  if (found_.empty()) {  // else the next mirror must find those, too
    for (const TargetQueue& queue : queues_) {
      FULMAR_ASSIGN_OR_RETURN(checkpoint_.ends[queue.name()], EndOf(queue));
    }
  }
  if (checkpoint_ != saved_)
    FULMAR_RETURN_IF_ERROR(common::ReplaceFile(env_.files, options_.path, checkpoint_.ToText()));
  saved_ = confirmed_ = checkpoint_;
  next_save_ = env_.clock.Steady() + kBetweenSaves;
  return absl::OkStatus();
}

absl::Status TopicCopy::CopyMessages(const TopicPlan& plan) {
  std::vector<Lane> lanes;
  lanes.reserve(plan.queues.size());
  retried_.clear();
  progress_.unreadable = 0;
  for (const SourceQueue& queue : plan.queues) {
    if (!plan.unreadable.contains(queue)) lanes.push_back({&readers_.at(queue)});
  }
  for (const SourceQueue& queue : plan.unreadable) {
    const absl::StatusOr<Source::Range> rest = env_.source.RangeFrom(queue, checkpoint_.places[queue].next);
    progress_.problem.Update(rest.status());
    if (rest.ok()) progress_.unreadable += rest->size();
  }
  const auto has_work = [](const Lane& lane) { return lane.more || !lane.read.empty(); };
  const absl::Duration until = env_.clock.Steady() + kTurn;
  do {
    for (Lane& lane : lanes) Fill(lane);
    FULMAR_RETURN_IF_ERROR(StoreOldest(plan, lanes));
  } while (std::any_of(lanes.begin(), lanes.end(), has_work) && env_.clock.Steady() < until);
  progress_.complete = progress_.problem.ok() && std::all_of(lanes.begin(), lanes.end(), [](const Lane& lane) {
                         return lane.reader->place().next >= lane.goal;
                       });
  if (progress_.complete && plan.queues.size() == checkpoint_.places.size())
    found_ = {};  // the source has none of them any more
  return absl::OkStatus();
}

// A broker that is away does not hold up the others.
void TopicCopy::Fill(Lane& lane) {
  if (!lane.more || !lane.read.empty()) return;
  absl::StatusOr<std::deque<Copy>> read = lane.reader->Read();
  progress_.problem.Update(read.status());
  if (read.ok()) lane.read = *std::move(read);
  if (lane.goal < 0) lane.goal = lane.reader->end();
  lane.more = !lane.read.empty() && lane.read.back().origin.offset + 1 < lane.goal;
}

// Where several queues flow into one, a group has one position for all of them. Their messages are merged by time, so
// that what a group has consumed lies before what it has not.
absl::Status TopicCopy::StoreOldest(const TopicPlan& plan, std::vector<Lane>& lanes) {
  int64_t until_ms = std::numeric_limits<int64_t>::max();  // nothing older can come
  for (const Lane& lane : lanes) {
    if (lane.more) until_ms = std::min(until_ms, lane.read.back().order_ms);
  }
  std::map<std::string, std::vector<Routed>> by_shard;
  for (const Lane& lane : lanes) {
    const TargetQueue& queue = writable_[static_cast<size_t>(lane.reader->place().number) % writable_.size()];
    for (const Copy& copy : lane.read) {
      if (copy.order_ms > until_ms) break;
      if (!found_.empty() && found_.contains(HashOf(copy.origin))) continue;
      if (absl::c_linear_search(options_.skip, copy.origin)) continue;
      FULMAR_ASSIGN_OR_RETURN(const TargetQueue* const its, QueueOfRetry(plan, copy, queue));
      by_shard[its->shard].push_back({&copy, its});
    }
  }
  for (auto& [shard, copies] : by_shard) FULMAR_RETURN_IF_ERROR(Store(copies));
  for (Lane& lane : lanes) {
    for (; !lane.read.empty() && lane.read.front().order_ms <= until_ms; lane.read.pop_front()) {
      if (!found_.empty()) found_.erase(HashOf(lane.read.front().origin));
      checkpoint_.has_requests |= lane.read.front().is_request;
      lane.reader->Done(lane.read.front().origin);
    }
  }
  return absl::OkStatus();
}

// gRPC consumers call only the shards of their own topics, so a retry goes to one of those.
absl::StatusOr<const TargetQueue*> TopicCopy::QueueOfRetry(const TopicPlan& plan, const Copy& copy,
                                                           const TargetQueue& usual) {
  if (plan.retried.empty()) return &usual;
  std::string_view bytes = copy.bytes;
  FULMAR_ASSIGN_OR_RETURN(const classic::StoredMessage message, classic::TakeStoredMessage(bytes));
  std::string topic(FindProperty(classic::ParseProperties(message.properties), classic::property::kRetryTopic));
  if (copy.origin.queue.topic != options_.topic)
    topic = copy.origin.queue.topic.substr(options_.topic.size() + 1);  // %RETRY%GROUP_TOPIC
  if (!plan.retried.contains(topic)) return &usual;
  if (!retried_.contains(topic)) {
    FULMAR_ASSIGN_OR_RETURN(retried_[topic], env_.target.Find(topic));
  }
  for (const TargetQueue& own : retried_[topic]) {
    for (const TargetQueue& queue : writable_) {
      if (own.writable && queue.shard == own.shard) return &queue;
    }
  }
  return absl::UnavailableError(absl::StrCat("no shard of topic '", topic, "' takes its retries now"));
}

absl::Status TopicCopy::Store(std::vector<Routed>& copies) {
  std::stable_sort(copies.begin(), copies.end(),
                   [](const Routed& a, const Routed& b) { return a.copy->order_ms < b.copy->order_ms; });
  for (size_t at = 0; at < copies.size();) {
    const size_t first = at;
    std::string batch;
    for (; at < copies.size() && at - first < classic::kMaxBatchEntries && batch.size() < kBatchBytes; ++at) {
      std::string_view bytes = copies[at].copy->bytes;
      FULMAR_ASSIGN_OR_RETURN(classic::StoredMessage message, classic::TakeStoredMessage(bytes));
      message.queue = copies[at].queue->id;
      classic::AppendStoredMessage(message, batch);
    }
    if (const absl::Status stored = env_.target.Store(*copies[first].queue, std::move(batch)); !stored.ok())
      return WithRemedy(stored, std::span(copies).subspan(first, at - first));
    progress_.copied += static_cast<int64_t>(at - first);
  }
  return absl::OkStatus();
}

// Fulmar says which message it can never take.
absl::Status TopicCopy::WithRemedy(const absl::Status& refusal, std::span<const Routed> batch) {
  const ErrorFields fields = FieldsOf(refusal);
  if (fields.reason != Reason::kCopyRefused || fields.number >= batch.size()) return refusal;
  const std::string origin = batch[fields.number].copy->origin.ToText();
  return {refusal.code(), absl::StrCat(refusal.message(), "; to go on without it, add --mirror.skip=", origin)};
}

// A position beyond the place where a queue was cut says nothing about the messages that came later, until the group
// moves.
PositionCopy::ByGroup TopicCopy::PositionsOf(const TopicPlan& plan) {
  PositionCopy::ByGroup all = plan.positions;
  for (auto& [queue, reader] : readers_) {
    Place& place = checkpoint_.places[queue];
    const std::optional<int64_t> cut = reader.TakeCut();
    for (auto& [group, positions] : all) {
      const auto position = positions.find(queue);
      if (position == positions.end()) continue;
      const int64_t saved = position->second;
      const auto stale = place.stale.find(group);
      if (stale != place.stale.end() && stale->second.position == saved) position->second = stale->second.cut;
      position->second = std::min(position->second, cut.value_or(saved));
      if (position->second < saved)
        place.stale[group] = {saved, position->second};
      else
        place.stale.erase(group);
      if (!cut) continue;
      int64_t& passed = checkpoint_.groups[group].passed[queue];
      passed = std::min(passed, *cut);
    }
  }
  return all;
}

// The status vouches for the time of a survey, so each survey is followed by a look at Fulmar.
absl::Status TopicCopy::CopyPositions(const TopicPlan& plan, const PositionCopy::ByGroup& positions) {
  if (positions == compared_ && plan.survey == compared_survey_) return absl::OkStatus();
  const std::map<std::string, GroupNote> before = checkpoint_.groups;
  const auto save = [this] { return checkpoint_.groups == saved_.groups ? absl::OkStatus() : Save(); };
  const absl::StatusOr<bool> is_settled = positions_.Turn(queues_, positions, save);
  for (const auto& [group, note] : checkpoint_.groups) {
    if (!before.contains(group) || before.at(group).to != note.to) put_at_[group] = env_.clock.Steady();
  }
  FULMAR_RETURN_IF_ERROR(is_settled.status());
  compared_ = positions;
  progress_.complete = progress_.complete && *is_settled;
  compared_survey_ = progress_.complete ? plan.survey : -1;
  return absl::OkStatus();
}

void TopicCopy::NoteGroups() {
  progress_.groups = positions_.progress();
  for (const auto& [name, group] : progress_.groups) {
    const auto note = [this, &name = name](int64_t messages, const auto&... words) {
      if (messages > 0) progress_.notes.push_back(absl::StrCat("group '", name, "' ", words...));
    };
    if (group.has_moved) {
      note(group.repeats, "has moved to Fulmar, and still gets up to ", group.repeats,
           " messages there that it has since consumed or skipped in RocketMQ. To let the mirror end them, delete ",
           positions_.MovedFileOf(name));
      continue;
    }
    note(group.repeats, "would get ", group.repeats,
         " messages again, because they follow others that it has not consumed");
    note(group.skips ? 1 : 0,
         "is further in Fulmar, so it would not get some messages that it has not consumed in RocketMQ; if you do not "
         "mean to skip them, reset it in Fulmar");
    note(group.replayed, "was set back in Fulmar by ", group.replayed,
         " messages, and stays there unless it consumes in RocketMQ");
    note(group.ahead, "was set back in RocketMQ by ", group.ahead,
         " messages that are done in Fulmar; let it consume them there, or reset it in Fulmar too");
    note(group.direct, "has not moved yet, so it waits for ", group.direct,
         " or more messages that were sent to Fulmar directly");
  }
}

void TopicCopy::Count(const TopicPlan& plan) {
  progress_.notes.clear();
  if (plan.is_lite) progress_.notes.emplace_back(kChannelPositionsStay);
  if (plan.priorities > 0 && !queues_.empty() && !queues_.front().is_level)
    progress_.notes.push_back("it is a priority topic in RocketMQ, but Fulmar already had it with another type");
  for (const Origin& origin : options_.skip) {
    if (plan.queues.contains(origin.queue))
      progress_.notes.push_back(absl::StrCat("mirror.skip leaves out message ", origin.ToText()));
  }
  if (checkpoint_.has_requests && !IsOfGroup(options_.topic)) progress_.notes.emplace_back(kRequestsMoveTogether);
  NoteGroups();
  progress_.behind = progress_.missed = 0;
  progress_.left_out.clear();
  for (const auto& [queue, reader] : readers_) {
    progress_.behind += std::max<int64_t>(reader.end() - reader.place().next, 0);
    progress_.missed += reader.place().missed;
    for (const auto& [group, positions] : plan.positions) {
      const auto position = positions.find(queue);
      const int64_t consumed = position == positions.end() ? 0 : std::max<int64_t>(position->second, 0);
      progress_.left_out[group] += std::max<int64_t>(reader.place().begin - consumed, 0);
    }
  }
}

}  // namespace fulmar::mirror
