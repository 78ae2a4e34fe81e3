#ifndef FULMAR_BROKER_LOOKUPS_H_
#define FULMAR_BROKER_LOOKUPS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/api/found_message.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Finds messages by id, key and time, for people. Only a few look-ups run at once.
//
//   a reader thread takes a slice of candidates from the index ──► their records are read in runs ──► the shard tests each run in one step
//
// A search ends after the run during which its caller has gone. A page of a list also ends when it has done its share of work.
// Threads: the shard; slices of the index are read on env.reader and touch nothing but the store.
class Lookups {
 public:
  explicit Lookups(ShardContext& context) : context_(context) {}
  static constexpr size_t kMaxRunning = 16;
  static constexpr int32_t kMaxMessages = 1000;
  // The work of one page. Each limit is worth a few tenths of a second on a local disk, so that a page fits every usual time-out.
  static constexpr int64_t kEntriesPerPage = 500'000, kTimersPerPage = 50'000, kRecordsPerPage = 100'000;
  static constexpr uint64_t kBytesPerPage = 64 << 20;
  // Object storage and a busy disk can take a hundred times as long for the same work.
  static constexpr absl::Duration kLongestPage = absl::Seconds(1);

  // Errors: TopicNotFound, BadRequest (neither topic, id nor key), TooManyRequests (kMaxRunning), InternalServerError (the index is damaged, or the
  // storage does not answer), Cancelled (FindCommand::caller_gone). Nothing found is an empty answer. Damaged records are left out.
  void Find(FindCommand command, Done<FindOutcome> done);
  // Errors: TopicNotFound, TooManyRequests, PreconditionFailed (no trace is kept).
  void TraceOf(const FoundMessage& message, Done<std::vector<TraceEvent>> done);
  void EndAll(const absl::Status& why);

 private:
  struct Search;

  Search* Get(uint64_t id);
  // Goes on with the next run or the next slice, or ends the search.
  void Next(Search& search);
  void ReadSlice(Search& search);
  // Returns how many of the slice's next candidates one step can read and test.
  size_t SizeOfRun(Search& search);
  void ReadEntries(Search& search);
  void ReadHits(Search& search);
  void TestRun(Search& search);
  void Take(Search& search, FoundMessage found);
  void Finish(Search& search, const absl::Status& status);

  ShardContext& context_;
  uint64_t last_ = 0;
  size_t tracing_ = 0;
  absl::btree_map<uint64_t, std::shared_ptr<Search>> running_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_LOOKUPS_H_
