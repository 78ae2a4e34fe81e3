#ifndef FULMAR_ARCHIVE_REPLAY_H_
#define FULMAR_ARCHIVE_REPLAY_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

#include "absl/status/status.h"
#include "services/archive/archive_calls.h"
#include "services/archive/archive_store.h"

namespace fulmar::archive {

struct ReplayOptions {
  std::string to;  // topic
  ArchiveStore::Selection rows;
  double rate = 0;  // messages a second; 0: no limit
  const std::atomic<bool>* stop = nullptr;
  std::function<void(int64_t messages)> progress;  // every few seconds
};

struct Replayed {
  int64_t messages = 0;
  ArchiveStore::Selection rest;
  absl::Status end;  // why not all of them
};

// Sends archived messages to a topic again, one after the other, with the ids that they had.
Replayed Replay(const ReplayOptions& options, ArchiveStore& store, ArchiveCalls& calls, common::Executor& executor,
                common::Clock& clock);

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_REPLAY_H_
