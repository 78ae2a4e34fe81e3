#ifndef FULMAR_ADMIN_DEAD_LETTER_RUN_CONVERT_H_
#define FULMAR_ADMIN_DEAD_LETTER_RUN_CONVERT_H_

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/admin/dead_letter_convert.h"

// A run of RetryDeadLetters over several shards. A topic that has moved leaves the letters of one message group on more
// than one, and they must go back in the order in which they died.
namespace fulmar::admin {

// A shard that the run has not finished.
struct RunShard {
  RetryPage page;
  admin::v1::RetryDeadLettersResponse preview;  // of its next batch
};
using RetryRun = std::vector<RunShard>;

// What `page` leaves to do on these shards. Errors: InvalidArgument.
absl::StatusOr<RetryRun> ParseRetryRun(std::string_view page, const std::vector<std::string>& shards);
// Empty: the run is over.
std::string PageOfRun(const RetryRun& run);

struct RetryTurn {
  size_t shard = 0;  // its place in the run
  int letters = 0;   // 0: none, the run goes on with its next page
};
// Says from the previews which letters can go now. Moves the run past shards and pages without any.
RetryTurn TakeRetryTurn(RetryRun& run);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_DEAD_LETTER_RUN_CONVERT_H_
