#include "services/admin/dead_letter_convert.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/admin/lookup_convert.h"
#include "services/broker/api/redrive_group.h"
#include "services/common/base/status.h"

namespace fulmar::admin {
namespace {

bool IsPlace(const broker::LetterPlace& place) {
  return place.queue >= 0 && place.offset >= 0 && place.offset < INT64_MAX;
}

absl::StatusOr<std::vector<broker::LetterPlace>> PlacesOn(std::string_view shard,
                                                          const admin::v1::RetryDeadLettersRequest& request) {
  if (request.only_size() > broker::kMostLettersOfBatch) {
    return absl::InvalidArgumentError(absl::StrCat("`only` names ", request.only_size(),
                                                   " dead letters, expected at most ", broker::kMostLettersOfBatch));
  }
  std::vector<broker::LetterPlace> places;
  for (const admin::v1::DeadLetterPlace& named : request.only()) {
    const broker::LetterPlace place{named.queue(), named.offset()};
    if (named.shard().empty() || !IsPlace(place)) {
      return absl::InvalidArgumentError("each entry of `only` needs a shard, and a queue and an offset from 0");
    }
    if (named.shard() == shard) places.push_back(place);
  }
  std::sort(places.begin(), places.end());
  return places;
}

}  // namespace

index::GroupDefinition RedriveGroup(std::string_view name_space) {
  index::GroupDefinition group;
  group.name = broker::RedriveGroupOf(name_space);
  group.order = index::DeliveryOrder::kConcurrent;
  group.retry = {.max_attempts = 1000, .delays = {absl::Seconds(1)}};
  return group;
}

absl::Status CheckNames(const broker::LettersOf& letters) {
  if (!letters.source) return index::CheckGroupName(letters.group);
  if (!letters.group.empty()) return absl::InvalidArgumentError("name a group or a source, not both");
  return index::CheckTopicName(letters.source->topic);
}

std::string ToText(const RetryPage& page) {
  return absl::StrCat(page.within.from.queue, "/", page.within.from.offset, "/", page.within.until_ms, "/", page.shard);
}

absl::StatusOr<RetryPage> ParseRetryPage(std::string_view text) {
  RetryPage page;
  if (text.empty()) return page;
  const std::vector<std::string> parts = absl::StrSplit(text, absl::MaxSplits('/', 3));
  broker::LetterPlace& from = page.within.from;
  if (parts.size() != 4 || !absl::SimpleAtoi(parts[0], &from.queue) || !absl::SimpleAtoi(parts[1], &from.offset) ||
      !absl::SimpleAtoi(parts[2], &page.within.until_ms) || !IsPlace(from)) {
    return absl::InvalidArgumentError(
        absl::StrCat("page '", text.substr(0, 300), "': expected next_page of the answer before"));
  }
  page.shard = parts[3];
  return page;
}

absl::StatusOr<broker::RetryLettersCommand> RetryFrom(const admin::v1::RetryDeadLettersRequest& request,
                                                      std::string_view shard) {
  if (request.max_messages() < 0 || request.max_messages() > broker::kMostLettersOfBatch) {
    return absl::InvalidArgumentError(
        absl::StrCat("max_messages of ", request.max_messages(), ", expected 1 to ", broker::kMostLettersOfBatch));
  }
  if (request.max_redrives() < 0)
    return absl::InvalidArgumentError(absl::StrCat("max_redrives of ", request.max_redrives(), " is negative"));
  broker::RetryLettersCommand command;
  command.letters = LettersFrom(request);
  FULMAR_RETURN_IF_ERROR(CheckNames(command.letters));
  FULMAR_RETURN_IF_ERROR(index::CheckGroupName(command.letters.progress_group));
  FULMAR_ASSIGN_OR_RETURN(command.tags, broker::Filter::Parse(broker::FilterKind::kTag, request.tags()));
  for (const auto& property : request.properties()) command.properties.emplace_back(property.first, property.second);
  if (!request.only().empty()) {
    FULMAR_ASSIGN_OR_RETURN(command.only, PlacesOn(shard, request));
  }
  if (request.max_messages() > 0) command.max_messages = static_cast<size_t>(request.max_messages());
  if (request.max_redrives() > 0) command.max_redrives = request.max_redrives();
  FULMAR_ASSIGN_OR_RETURN(const RetryPage page, ParseRetryPage(request.page()));
  if (page.shard == shard) command.page = page.within;
  return command;
}

absl::StatusOr<broker::RetryLettersCommand> SelectionFrom(const admin::v1::DismissDeadLettersRequest& request,
                                                          std::string_view shard) {
  admin::v1::RetryDeadLettersRequest same;
  same.set_group(request.group());
  same.set_tags(request.tags());
  *same.mutable_properties() = request.properties();
  *same.mutable_only() = request.only();
  same.set_max_messages(request.max_messages());
  same.set_page(request.page());
  same.set_progress_namespace(request.progress_namespace());
  FULMAR_ASSIGN_OR_RETURN(broker::RetryLettersCommand command, RetryFrom(same, shard));
  command.is_preview = true;
  return command;
}

admin::v1::RetryDeadLettersResponse ToProto(const std::string& shard, broker::RetriedLetters letters) {
  admin::v1::RetryDeadLettersResponse response;
  for (broker::RetriedLetter& result : letters.results) {
    admin::v1::RetriedDeadLetter& out = *response.add_results();
    *out.mutable_letter() = ToProto(shard, result.letter, /*body_bytes=*/0);
    out.set_outcome(static_cast<admin::v1::RetryOutcome>(result.outcome));  // same numbers
    out.set_error(std::move(result.error));
    out.set_topic(std::move(result.topic));
    out.set_copy(std::move(result.copy));
  }
  response.set_ends_run(letters.ends_run);
  if (letters.next) response.set_next_page(ToText(RetryPage{shard, *letters.next}));
  return response;
}

}  // namespace fulmar::admin
