#ifndef FULMAR_ADMIN_DEAD_LETTER_CONVERT_H_
#define FULMAR_ADMIN_DEAD_LETTER_CONVERT_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/broker/api/shard.h"
#include "services/index/definitions.h"

// Between RetryDeadLetters of fulmar.admin.v1 and that of a shard.
namespace fulmar::admin {

// The group whose progress says which dead letters were sent again, as `fulmarctl dlq redrive` creates it.
index::GroupDefinition RedriveGroup(std::string_view name_space);

// Of a RetryDeadLettersRequest or a ForwardRetryRequest.
template <class Request>
broker::LettersOf LettersFrom(const Request& request) {
  broker::LettersOf letters{request.group(), RedriveGroup(request.progress_namespace()).name};
  const admin::v1::RedriveSource& source = request.source();
  if (request.has_source())
    letters.source = {source.topic(), {source.groups().begin(), source.groups().end()}, source.delayed()};
  return letters;
}
// Errors: InvalidArgument.
absl::Status CheckNames(const broker::LettersOf& letters);

// Where a run goes on at one shard.
struct RetryPage {
  std::string shard;  // empty: the first one
  broker::LetterPage within;
};
std::string ToText(const RetryPage& page);
// Errors of both: InvalidArgument, which names the field and what it takes.
absl::StatusOr<RetryPage> ParseRetryPage(std::string_view text);
absl::StatusOr<broker::RetryLettersCommand> RetryFrom(const admin::v1::RetryDeadLettersRequest& request,
                                                      std::string_view shard);
// The preview that finds the letters to dismiss.
absl::StatusOr<broker::RetryLettersCommand> SelectionFrom(const admin::v1::DismissDeadLettersRequest& request,
                                                          std::string_view shard);

admin::v1::RetryDeadLettersResponse ToProto(const std::string& shard, broker::RetriedLetters letters);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_DEAD_LETTER_CONVERT_H_
