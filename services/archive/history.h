#ifndef FULMAR_ARCHIVE_HISTORY_H_
#define FULMAR_ARCHIVE_HISTORY_H_

#include <cstdint>
#include <functional>
#include <set>
#include <vector>

#include "services/archive/archive_calls.h"
#include "services/archive/archive_store.h"

// An offset means something only in one history of a queue. A restore, a lost leader, a topic that is created again, a
// copy and another cluster all give the same offsets to other messages.
namespace fulmar::archive {

enum class Fit {
  kNo,
  kPossible,  // the place's last message is deleted, and nothing below the place is newer
  kProven,    // its last message is still there
};
// Whether the place belongs to the history that the queue has now.
void CheckPlace(ArchiveCalls& calls, const pb::MessageQueue& queue, const Place& place, Done<Fit> done);

struct PlaceSearch {
  pb::MessageQueue queue;
  pb::FilterExpression filter;
  std::vector<SourceRow> sources;  // of this queue, the newest first
  std::function<void(RowRange, Done<std::set<Mark>>)> marks;
};
struct FoundPlace {
  Place place;
  int64_t end = 0;                  // of the queue
  RowRange shared;                  // rows of other histories, which may have some of the messages after the place
  std::vector<std::string> shards;  // see Pulled
};
// The place of the source that fits. If none does, a new one after the last message that the table already has.
void FindPlace(ArchiveCalls& calls, PlaceSearch search, Done<FoundPlace> done);

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_HISTORY_H_
