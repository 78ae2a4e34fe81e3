#include "services/mirror/topic_copy.h"

#include <algorithm>
#include <functional>
#include <limits>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/batch.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/status.h"
#include "services/mirror/positions.h"

namespace fulmar::mirror {
namespace {

constexpr absl::Duration kTurn = absl::Seconds(1), kBetweenSaves = absl::Seconds(5);
// Also when nothing has changed: a server that is killed forgets the positions of its last moment.
constexpr absl::Duration kBetweenMoves = absl::Seconds(10);
constexpr size_t kBatchBytes = 1 << 20;
constexpr size_t kMostFound = 10'000'000;  // 150 MB; only a lost checkpoint leads to so many

size_t HashOf(const Origin& origin) { return std::hash<std::string>()(origin.ToText()); }
std::string NameOf(const TargetQueue& queue) { return absl::StrCat(queue.shard, "/", queue.id); }

}  // namespace

const TopicProgress& TopicCopy::Turn(const TopicPlan& plan) {
  progress_.problem = absl::OkStatus();
  if (absl::Status worked = Work(plan); !worked.ok()) {
    open_ = progress_.complete = false;
    progress_.problem = std::move(worked);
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
  return CopyPositions(plan);
}

absl::Status TopicCopy::Load() {
  const absl::StatusOr<std::string> text = common::ReadWholeFile(env_.files, options_.path);
  if (!absl::IsNotFound(text.status())) {
    const absl::StatusOr<Checkpoint> read = text.ok() ? Checkpoint::Parse(*text) : text.status();
    if (!read.ok())
      return Annotate(read.status(),
                      absl::StrCat(options_.path, " cannot be read; the mirror can go on if you delete it"));
    checkpoint_ = saved_ = *read;
  }
  loaded_ = true;
  return absl::OkStatus();
}

absl::Status TopicCopy::OpenTarget(const TopicPlan& plan) {
  FULMAR_ASSIGN_OR_RETURN(queues_, env_.target.Open(options_.topic, static_cast<int32_t>(plan.queues.size())));
  writable_.clear();
  for (const TargetQueue& queue : queues_) {
    FULMAR_RETURN_IF_ERROR(FindCopies(queue));
    if (queue.writable) writable_.push_back(queue);
  }
  next_move_ = {};
  open_ = true;
  return absl::OkStatus();
}

absl::StatusOr<int64_t> TopicCopy::EndOf(const TargetQueue& queue) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t end, env_.target.End(queue));
  const int64_t was = checkpoint_.ends[NameOf(queue)];
  if (end >= was) return end;
  return absl::FailedPreconditionError(absl::StrCat(
      "Fulmar's queue ", NameOf(queue), " ends at ", end, " and ended at ", was,
      " before, so it is another one; to copy the topic again, stop the mirror and delete ", options_.path));
}

absl::Status TopicCopy::FindCopies(const TargetQueue& queue) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t end, EndOf(queue));
  for (int64_t offset = checkpoint_.ends[NameOf(queue)]; offset < end && found_.size() < kMostFound;) {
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
      FULMAR_ASSIGN_OR_RETURN(checkpoint_.ends[NameOf(queue)], EndOf(queue));
    }
  }
  if (checkpoint_ != saved_)
    FULMAR_RETURN_IF_ERROR(common::ReplaceFile(env_.files, options_.path, checkpoint_.ToText()));
  saved_ = checkpoint_;
  next_save_ = env_.clock.Steady() + kBetweenSaves;
  return absl::OkStatus();
}

absl::Status TopicCopy::CopyMessages(const TopicPlan& plan) {
  std::vector<Lane> lanes;
  lanes.reserve(plan.queues.size());
  for (const SourceQueue& queue : plan.queues) lanes.push_back({&readers_.at(queue)});
  const auto has_work = [](const Lane& lane) { return lane.more || !lane.read.empty(); };
  const absl::Duration until = env_.clock.Steady() + kTurn;
  do {
    for (Lane& lane : lanes) Fill(lane);
    FULMAR_RETURN_IF_ERROR(StoreOldest(lanes));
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
absl::Status TopicCopy::StoreOldest(std::vector<Lane>& lanes) {
  int64_t until_ms = std::numeric_limits<int64_t>::max();  // nothing older can come
  for (const Lane& lane : lanes) {
    if (lane.more) until_ms = std::min(until_ms, lane.read.back().order_ms);
  }
  std::map<std::string, std::vector<Routed>> by_shard;
  for (const Lane& lane : lanes) {
    const TargetQueue& queue = writable_[static_cast<size_t>(lane.reader->place().number) % writable_.size()];
    for (const Copy& copy : lane.read) {
      if (copy.order_ms > until_ms) break;
      if (found_.empty() || !found_.contains(HashOf(copy.origin))) by_shard[queue.shard].push_back({&copy, &queue});
    }
  }
  for (auto& [shard, copies] : by_shard) FULMAR_RETURN_IF_ERROR(Store(copies));
  for (Lane& lane : lanes) {
    for (; !lane.read.empty() && lane.read.front().order_ms <= until_ms; lane.read.pop_front()) {
      if (!found_.empty()) found_.erase(HashOf(lane.read.front().origin));
      lane.reader->Done(lane.read.front().origin);
    }
  }
  return absl::OkStatus();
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
    FULMAR_RETURN_IF_ERROR(env_.target.Store(*copies[first].queue, std::move(batch)));
    progress_.copied += static_cast<int64_t>(at - first);
  }
  return absl::OkStatus();
}

absl::Status TopicCopy::CopyPositions(const TopicPlan& plan) {
  if (plan.positions == moved_to_ && progress_.copied == moved_at_copied_ && env_.clock.Steady() < next_move_)
    return absl::OkStatus();
  for (const TargetQueue& queue : queues_) FULMAR_RETURN_IF_ERROR(MoveGroups(env_.target, queue, plan.positions));
  moved_to_ = plan.positions;
  moved_at_copied_ = progress_.copied;
  next_move_ = env_.clock.Steady() + kBetweenMoves;
  return absl::OkStatus();
}

void TopicCopy::Count(const TopicPlan& plan) {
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
