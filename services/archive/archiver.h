#ifndef FULMAR_ARCHIVE_ARCHIVER_H_
#define FULMAR_ARCHIVE_ARCHIVER_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/synchronization/mutex.h"
#include "services/archive/queue_reader.h"
#include "services/archive/writer.h"

namespace fulmar::archive {

// Moves the messages of some topics into the database: keeps a reader for each queue of their routes, and judges
// whether the whole makes progress. Borrows: everything in Env. Threads: `executor`, unless a method says otherwise.
class Archiver {
 public:
  struct Options {
    Writer::Options writer;
    std::vector<std::string> topics;
    QueueReader::Options reader;
  };
  using Env = Writer::Env;
  // With `once`, `ended` runs when every queue is archived or was given up, with the reason for that.
  Archiver(Options options, const Env& env, absl::AnyInvocable<void(absl::Status) &&> ended);

  // Any thread.
  void Start();
  // Any thread.
  absl::Status health() const {
    absl::MutexLock lock(&mutex_);
    return health_;
  }
  const Writer::Totals& totals() const { return writer_.totals(); }

 private:
  struct Topic {
    std::vector<pb::MessageQueue> route;
    std::vector<std::string> shards;  // that hold it; a route lacks those without a leader
    std::map<QueueName, std::shared_ptr<QueueReader>> readers;
    Trouble no_route, no_shard;
    bool asking = false;
    absl::Duration asked_at = -absl::InfiniteDuration();
  };
  void Tick();
  void Refresh(const std::string& name, Topic& topic);
  void OnRoute(const std::string& name, absl::StatusOr<std::vector<pb::MessageQueue>> route);
  void StartReaders(const std::string& name, Topic& topic);
  void WakeReaders();
  void OnWritten(const Piece& piece);
  void CheckShards(const std::string& name, Topic& topic);
  std::vector<const Trouble*> TroublesOf(const Topic& topic) const;
  bool HasNothingToWrite() const;
  Trouble WorstTrouble() const;
  void ShowHealth();
  bool IsSerious(const Trouble& trouble) const;
  bool IsGivenUp(const Trouble& trouble) const;
  void MaybeEnd();

  const Options options_;
  const Env env_;
  absl::AnyInvocable<void(absl::Status) &&> ended_;
  common::Gauge& stalled_seconds_;
  Writer writer_;
  std::map<std::string, Topic> topics_;
  bool has_started_ = false;
  absl::Duration said_stalled_at_ = -absl::InfiniteDuration();

  mutable absl::Mutex mutex_;
  absl::Status health_ ABSL_GUARDED_BY(mutex_) = absl::UnavailableError("starting");
};

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_ARCHIVER_H_
