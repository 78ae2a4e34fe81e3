#ifndef FULMAR_FULMAR_RESTORE_TOPIC_COMMAND_H_
#define FULMAR_FULMAR_RESTORE_TOPIC_COMMAND_H_

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/fulmar/commands/topic_in_backup.h"

namespace fulmar {

struct RestoreTopicArguments {
  TopicSelection selection;
  std::string from;
  absl::Time at = absl::InfiniteFuture();  // no later generation is used
  std::string to;                          // empty: the topic's own name
  bool append = false, partial = false, dry_run = false;
  // Of the cluster:
  std::string endpoint, authority, access_key, secret_file;
  bool tls = false;
};
// `fulmar restore-topic`: says on standard output what it will copy, and sends the messages as the mirror does.
// Blocking. Errors: NotFound (the backups lack the topic), AlreadyExists (the topic has had messages), those of
// ChooseBackups() and of the cluster. Some messages may have been copied then, and the error says how to go on.
absl::Status RestoreTopic(const RestoreTopicArguments& arguments);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_RESTORE_TOPIC_COMMAND_H_
