#ifndef FULMAR_FULMAR_TOPIC_IN_BACKUP_H_
#define FULMAR_FULMAR_TOPIC_IN_BACKUP_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/files/files.h"
#include "services/fulmar/commands/backup_choice.h"
#include "services/index/definitions.h"
#include "services/log/format/frame.h"

namespace fulmar {

struct TopicSelection {
  std::string topic;
  absl::Time since = absl::InfinitePast();  // of the store time; messages that are still delayed have none
};

// Every message that the backups of some shards have of a topic. Unlike a shard, this keeps what a deletion or a limit
// has removed since, for those are what an operator wants back.
// Owns: a file without a name, which has the messages. Threads: one at a time; calls block.
class TopicInBackup {
 public:
  struct Message {
    int64_t time_ms = 0;  // when it entered its queue; of a delayed one: when it is due
    int32_t shard = 0;    // counts the shards that have the topic
    uint32_t topic_id = 0;
    int32_t queue = 0;
    uint32_t bytes = 0;
    int64_t offset = 0;  // of a delayed one: its id
    uint64_t in_file = 0;
  };

  TopicInBackup(TopicSelection selection, std::unique_ptr<common::File> file)
      : selection_(std::move(selection)), file_(std::move(file)) {}

  // Reads the backup of one shard twice. `options.partial` accepts damage. Errors: DataLoss, as Target and Files.
  absl::Status Add(const LogBackup& shard, const log::CopyOptions& options);

  // Nothing: no shard knows the topic.
  const std::optional<index::TopicDefinition>& definition() const { return definition_; }
  // More than one if a topic of this name was deleted and created again.
  size_t namesakes() const { return all_ids_.size(); }
  // Both are sorted by time, and keep the order of each queue.
  const std::vector<Message>& queued() const { return queued_; }
  const std::vector<Message>& delayed() const { return delayed_; }
  int64_t open_transactions() const { return open_transactions_; }
  // For broker::ParseMessageRecord(). Errors: as Files.
  absl::StatusOr<std::string> RecordOf(const Message& message) const;

 private:
  // A delayed or half message. Its records come in any order, because retention writes bodies again.
  struct Held {
    std::optional<Message> body, place;
    bool is_half = false, has_ended = false;
  };
  // Of the shard that is being read.
  struct Found {
    std::set<uint32_t> ids;
    std::vector<Message> queued;
    std::map<int64_t, Held> held;  // by id
  };

  absl::Status TakeDefinition(const log::RecordView& record, Found& found);
  absl::Status TakeRecord(const log::RecordView& record, LogPosition position, Found& found);
  absl::Status TakeQueued(std::string_view record, Found& found);
  absl::Status TakeHeld(std::string_view body, LogPosition position, Found& found);
  // Nothing: it belongs to another topic.
  absl::StatusOr<std::optional<Message>> Keep(std::string_view record, const Found& found);
  void Finish(Found found);

  const TopicSelection selection_;
  const std::unique_ptr<common::File> file_;
  uint64_t file_bytes_ = 0;
  int32_t shards_ = 0;
  std::optional<index::TopicDefinition> definition_;
  std::set<uint32_t> all_ids_;
  std::vector<Message> queued_, delayed_;
  int64_t open_transactions_ = 0;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_TOPIC_IN_BACKUP_H_
