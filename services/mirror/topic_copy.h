#ifndef FULMAR_MIRROR_TOPIC_COPY_H_
#define FULMAR_MIRROR_TOPIC_COPY_H_

#include <cstdint>
#include <deque>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "services/common/files/files.h"
#include "services/common/system/clock.h"
#include "services/mirror/checkpoint.h"
#include "services/mirror/plan.h"
#include "services/mirror/positions.h"
#include "services/mirror/queue_reader.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

struct TopicProgress {
  int64_t behind = 0;                       // messages of the source that are still to be copied
  int64_t copied = 0;                       // since this mirror started
  int64_t missed = 0;                       // see Place
  int64_t unreadable = 0;                   // messages in queues that RocketMQ lets nobody pull
  std::map<std::string, int64_t> left_out;  // by group: what it has not consumed, and is too old to be copied
  bool complete = false;                    // all is copied that was there when the turn began, positions too
  absl::Status problem;
  std::map<std::string, GroupProgress> groups = {};
  std::vector<std::string> notes = {};  // where Fulmar differs from RocketMQ
};

// Copies the messages of one topic, and the positions of its groups.
// Borrows: everything in Env. Threads: one at a time.
// Crash:   the next one goes on at the checkpoint, and leaves out what it finds in Fulmar.
class TopicCopy {
 public:
  struct Env {
    Source& source;
    Target& target;
    common::Files& files;
    const common::Clock& clock;
  };
  struct Options {
    std::string topic;
    std::string path;               // of the checkpoint
    std::string moved_dir;          // see PositionCopy
    int64_t from_ms = 0;            // older messages are left out
    std::vector<Origin> skip = {};  // so are these
  };
  TopicCopy(Options options, Env env)
      : options_(std::move(options)),
        env_(env),
        positions_(env.target, env.files, options_.moved_dir, checkpoint_.groups) {}

  // Works until there is nothing to do, or for about a second. What fails is tried again in the next turn.
  const TopicProgress& Turn(const TopicPlan& plan);

 private:
  // A queue of the source, during one turn.
  struct Lane {
    QueueReader* reader;
    std::deque<Copy> read = {};
    int64_t goal = -1;  // its end at the first look
    bool more = true;   // it is read again when `read` is empty
  };
  struct Routed {
    const Copy* copy;
    const TargetQueue* queue;
  };
  absl::Status Work(const TopicPlan& plan);
  absl::Status Load();
  void GoBackToConfirmed();
  absl::Status CheckTarget();
  absl::Status Confirm();
  absl::Status Lost(const TargetQueue& queue);
  absl::Status OpenTarget(const TopicPlan& plan);
  absl::Status FindCopies(const TargetQueue& queue);
  absl::Status CopyMessages(const TopicPlan& plan);
  void Fill(Lane& lane);
  absl::Status StoreOldest(const TopicPlan& plan, std::vector<Lane>& lanes);
  absl::StatusOr<const TargetQueue*> QueueOfRetry(const TopicPlan& plan, const Copy& copy, const TargetQueue& usual);
  PositionCopy::ByGroup PositionsOf(const TopicPlan& plan);
  absl::Status Store(std::vector<Routed>& copies);
  static absl::Status WithRemedy(const absl::Status& refusal, std::span<const Routed> batch);
  absl::Status CopyPositions(const TopicPlan& plan, const PositionCopy::ByGroup& positions);
  absl::StatusOr<int64_t> EndOf(const TargetQueue& queue);
  absl::Status Save();
  void NoteGroups();
  void Count(const TopicPlan& plan);

  const Options options_;
  const Env env_;
  bool loaded_ = false;
  Checkpoint checkpoint_, confirmed_, saved_;  // now; when Fulmar was last seen to have it all; in the file
  absl::Duration next_save_;
  std::map<SourceQueue, QueueReader> readers_;
  bool open_ = false;  // false: nobody knows what the target has stored
  std::vector<TargetQueue> queues_, writable_;
  absl::flat_hash_set<size_t> found_;  // hashes of origins that lie after the places and are copied already
  PositionCopy positions_;
  PositionCopy::ByGroup compared_;  // the positions that were last compared with Fulmar's
  int64_t compared_survey_ = -1;
  std::map<std::string, absl::Duration> put_at_;             // by group: when the mirror last changed its place
  std::map<std::string, std::vector<TargetQueue>> retried_;  // the queues of other topics, during one turn
  TopicProgress progress_;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_TOPIC_COPY_H_
