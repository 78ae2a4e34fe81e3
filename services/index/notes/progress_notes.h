#ifndef FULMAR_INDEX_PROGRESS_NOTES_H_
#define FULMAR_INDEX_PROGRESS_NOTES_H_

#include "services/index/progress.h"

// What shards and the offset service tell each other in the form of progress, which earlier versions pass over.
namespace fulmar::index {

// The entry that names the history of all other progress of a shard (index/notes/lineage.h). No topic has the id 0.
inline constexpr char kLineageGroup[] = "%LINEAGE%";
inline bool IsLineage(const QueueProgress& entry) { return entry.topic_id == 0 && entry.group == kLineageGroup; }

// In the answer to a claim: the group has progress in this topic only on other logs (broker/groups/topic_readers.h).
inline QueueProgress ReaderElsewhere(const QueueProgress& there) {
  QueueProgress note;
  note.group = there.group;
  note.topic_id = there.topic_id;
  note.instance = there.instance;
  note.seen = there.seen;
  note.deleted = true;
  return note;
}
inline bool IsReaderElsewhere(const QueueProgress& claimed) { return claimed.deleted; }

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_PROGRESS_NOTES_H_
