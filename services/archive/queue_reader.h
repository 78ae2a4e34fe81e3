#ifndef FULMAR_ARCHIVE_QUEUE_READER_H_
#define FULMAR_ARCHIVE_QUEUE_READER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "services/archive/history.h"
#include "services/archive/trouble.h"
#include "services/archive/writer.h"

namespace fulmar::archive {

// Reads one queue from the first message that is not archived, and gives the writer a piece for each pull.
//
//   Locate ─► Pull ─► does the place still fit? ─► leave out what the table has ─► Writer::Add ─► Pull ...
//     ▲                        │ no
//     └── when all is written ─┘
//
// Borrows: everything in Env. Lives no longer than the writer is open. Threads: the executor's.
class QueueReader : public std::enable_shared_from_this<QueueReader> {
 public:
  struct Options {
    pb::FilterExpression filter;
    absl::Duration older_than;
    bool once = false;
    int32_t at_once = 1024;  // the server has a limit of its own
  };
  struct Env {
    ArchiveCalls& calls;
    Writer& writer;
    common::Executor& executor;
    common::Clock& clock;
    std::function<void(const std::vector<std::string>& shards)> held_by;
  };
  QueueReader(Options options, Env env, QueueName name)
      : options_(std::move(options)), env_(std::move(env)), name_(std::move(name)) {}

  // Needed before the first GoOn().
  void UseRoute(const pb::MessageQueue& queue) { queue_ = queue; }
  // Takes the next step, unless one is under way or there is no room.
  void GoOn();
  void OnWritten(const Place& place);

  const Trouble& trouble() const { return reading_.why.ok() ? saving_ : reading_; }
  // It has been at the end of the queue, or at a message that is too young.
  bool has_caught_up() const { return has_caught_up_; }
  bool is_written() const { return written_ == place_.next; }
  // With `once`: the database and the server both know that all is archived.
  bool is_done() const { return has_caught_up_ && is_written() && saved_ == place_.next; }

 private:
  // The answer to a call, unless this reader has gone. After an error, the reader tries again.
  template <class T>
  Done<T> Next(void (QueueReader::*step)(T));
  void Rest(absl::Duration time);
  void OnSources(std::vector<SourceRow> sources);
  void OnFound(FoundPlace found);
  void OnPlace(Place place);
  void Pull(int32_t max);
  void OnPulled(Pulled pulled);
  void FindLast();
  void OnLast(Pulled last);
  void Check();
  void OnChecked(Fit fit);
  void OnEnd(int64_t end);
  void OnStored(std::set<Mark> stored);
  void SaveOffset();
  void Note(Trouble& trouble, const absl::Status& status);

  const Options options_;
  const Env env_;
  const QueueName name_;
  pb::MessageQueue queue_;
  bool busy_ = false;      // a call or a timer is under way
  bool is_known_ = false;  // the database has a source for it
  bool located_ = false, has_caught_up_ = false;
  Place place_;               // after what the writer was given
  int64_t end_ = 0;           // the queue is known to reach this far
  RowRange shared_;           // see FoundPlace
  int32_t asked_ = 0;         // messages, by the last pull
  Piece piece_;               // of the pull that is being looked at
  absl::Duration too_young_;  // by how much the message after `piece_` is
  absl::Duration fitted_at_ = -absl::InfiniteDuration();
  int64_t written_ = 0, saved_ = -1;  // as the database and the server have it; -1: not known
  bool is_saving_ = false;
  Trouble reading_, saving_;
};

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_QUEUE_READER_H_
