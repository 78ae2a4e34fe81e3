#ifndef FULMAR_ARCHIVE_ARCHIVE_STATUS_H_
#define FULMAR_ARCHIVE_ARCHIVE_STATUS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "services/archive/archive_calls.h"
#include "services/archive/archive_store.h"

namespace fulmar::archive {

// What `fulmarctl archive status` shows.
struct ArchiveStatus {
  struct Queue {
    std::vector<SourceRow> sources;  // the newest first
    int64_t archived_to = 0;         // in the history that the queue has now
    std::optional<int64_t> behind;   // none: the queue is gone, or its server does not answer
  };
  std::map<QueueName, Queue> queues;
  absl::Status problem;  // why it is not complete

  struct Env {
    ArchiveStore& store;
    ArchiveCalls& calls;
    common::Executor& executor;
  };
  // Of these topics, and of all that the group has archived. Changes nothing. Not on the executor's thread.
  static absl::StatusOr<ArchiveStatus> Read(const Env& env, const std::vector<std::string>& topics,
                                            const pb::FilterExpression& filter);
  std::string ToJson() const;
  std::string ToText() const;
};

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_ARCHIVE_STATUS_H_
