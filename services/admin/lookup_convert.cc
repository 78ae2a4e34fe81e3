#include "services/admin/lookup_convert.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/v2/status_convert.h"

namespace fulmar::admin {
namespace {

namespace v2 = ::apache::rocketmq::v2;
using admin::v1::FindMessagesRequest;
using admin::v1::FindMessagesResponse;
using admin::v1::StoredMessage;
using broker::FindPlace;

constexpr int32_t kDefaultMessages = 32;
constexpr int32_t kMaxMessages = 1000;

bool ByTime(const FindMessagesRequest& request) { return request.message_id().empty() && request.key().empty(); }
int32_t MaxOf(const FindMessagesRequest& request) { return request.max_messages() == 0 ? kDefaultMessages : request.max_messages(); }

// "store time/queue/offset/shard"
std::string PageText(const FindPlace& place) { return absl::StrCat(place.store_time_ms, "/", place.queue, "/", place.offset, "/", place.shard); }

std::optional<FindPlace> ParsePage(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, absl::MaxSplits('/', 3));
  FindPlace place;
  if (parts.size() != 4 || !absl::SimpleAtoi(parts[0], &place.store_time_ms) || !absl::SimpleAtoi(parts[1], &place.queue) ||
      !absl::SimpleAtoi(parts[2], &place.offset)) {
    return std::nullopt;
  }
  place.shard = parts[3];
  return place;
}

FindPlace PlaceOf(const StoredMessage& message) {
  const v2::SystemProperties& system = message.message().system_properties();
  return {absl::ToUnixMillis(v2edge::FromProto(system.store_timestamp())), message.shard(), system.queue_id(), system.queue_offset()};
}

// A key may also be in several topics, and in messages that are in no queue.
FindPlace KeyPlaceOf(const StoredMessage& message) {
  FindPlace place = PlaceOf(message);
  absl::StrAppend(&place.shard, "/", common::Crc32c(message.message().topic().name()));
  if (message.stage() == admin::v1::MESSAGE_STAGE_IN_QUEUE) return place;
  place.queue = -1;
  place.offset = common::Crc32c(message.message().system_properties().message_id());
  return place;
}

FindPlace DuePlaceOf(const StoredMessage& message) { return {absl::ToUnixMillis(v2edge::FromProto(message.due())), message.shard()}; }

}  // namespace

absl::StatusOr<broker::FindCommand> FindFrom(const FindMessagesRequest& request) {
  broker::FindCommand command;
  command.topic = request.topic();
  command.message_id = request.message_id();
  command.key = request.key();
  if (!command.message_id.empty() && !command.key.empty()) return absl::InvalidArgumentError("search for a message id or a key, not both");
  if (request.has_from()) command.from = v2edge::FromProto(request.from());
  if (request.has_to()) command.to = v2edge::FromProto(request.to());
  if (request.has_filter()) {
    const broker::FilterKind kind = request.filter().type() == v2::SQL ? broker::FilterKind::kSql : broker::FilterKind::kTag;
    FULMAR_ASSIGN_OR_RETURN(command.filter, broker::Filter::Parse(kind, request.filter().expression()));
  }
  command.max_messages = MaxOf(request);
  if (command.max_messages < 1 || command.max_messages > kMaxMessages) {
    return absl::InvalidArgumentError(absl::StrCat("max_messages of ", command.max_messages, ", expected 1 to ", kMaxMessages));
  }
  if (request.body_bytes() < 0) return absl::InvalidArgumentError(absl::StrCat("body_bytes of ", request.body_bytes(), " is negative"));
  if (!request.page().empty()) {
    command.after = ParsePage(request.page());
    if (!command.after || !command.message_id.empty()) {
      return absl::InvalidArgumentError(absl::StrCat("page '", request.page(), "': expected next_page of the answer before, to a list by time or key"));
    }
  }
  return command;
}

StoredMessage ToProto(const std::string& shard, const broker::FoundMessage& found, size_t body_bytes) {
  StoredMessage out;
  out.set_shard(shard);
  out.set_stage(static_cast<admin::v1::MessageStage>(found.stage));  // same numbers
  if (found.due_ms) *out.mutable_due() = v2edge::ToProto(absl::FromUnixMillis(*found.due_ms));
  const absl::StatusOr<broker::MessageView> view = broker::ParseMessageRecord(found.record.view());
  if (!view.ok()) return out;  // a look-up gives none of these
  v2::Message& message = *out.mutable_message();
  (void)message.ParseFromArray(view->user.data(), static_cast<int>(view->user.size()));  // stored as a Message's user properties
  message.mutable_topic()->set_name(found.topic);
  v2::SystemProperties& system = *message.mutable_system_properties();
  (void)system.ParseFromArray(view->system.data(), static_cast<int>(view->system.size()));
  *system.mutable_store_timestamp() = v2edge::ToProto(absl::FromUnixMillis(found.store_time_ms));
  if (found.stage == broker::MessageStage::kInQueue) {
    system.set_queue_id(found.queue);
    system.set_queue_offset(found.offset);
  }
  if (!view->origin_topic.empty()) {
    system.mutable_dead_letter_queue()->set_topic(std::string(view->origin_topic));
    system.mutable_dead_letter_queue()->set_message_id(std::string(view->origin_id));
  }
  message.set_body(std::string(view->body.substr(0, body_bytes)));
  out.set_body_bytes(static_cast<int64_t>(view->body.size()));
  return out;
}

FindMessagesResponse ToProto(const std::string& shard, const broker::FindOutcome& outcome, size_t body_bytes) {
  FindMessagesResponse response;
  for (const broker::FoundMessage& found : outcome.messages) *response.add_messages() = ToProto(shard, found, body_bytes);
  response.set_more(outcome.more);
  if (outcome.more && outcome.reached) response.set_next_page(PageText(*outcome.reached));
  return response;
}

admin::v1::TraceEvent ToProto(const broker::TraceEvent& event) {
  admin::v1::TraceEvent out;
  *out.mutable_time() = v2edge::ToProto(absl::FromUnixMillis(event.time_ms));
  out.set_kind(static_cast<admin::v1::TraceKind>(event.kind));  // same numbers
  out.set_attempt(event.attempt);
  out.set_group(event.group);
  out.set_client_id(event.client);
  return out;
}

static admin::v1::MessageInGroup::State EndAfter(broker::TraceKind last) {
  using In = admin::v1::MessageInGroup;
  switch (last) {
    case broker::TraceKind::kAcknowledged: return In::ACKNOWLEDGED;
    case broker::TraceKind::kPulled: return In::PULLED_AND_PASSED;
    case broker::TraceKind::kFiltered: return In::FILTERED;
    case broker::TraceKind::kExpired: return In::EXPIRED;
    case broker::TraceKind::kDeadLettered:
    case broker::TraceKind::kGivenUp: return In::DEAD;
    case broker::TraceKind::kHandedBack: return In::HANDED_BACK;
    case broker::TraceKind::kSkipped: return In::SKIPPED;
    default: return In::UNKNOWN;
  }
}

admin::v1::MessageInGroup ToProto(const broker::StateInGroup& state, const std::vector<broker::TraceEvent>& events) {
  using In = admin::v1::MessageInGroup;
  using Is = broker::StateInGroup::Is;
  In out;
  out.set_group(state.group);
  out.set_client_id(state.client_id);
  if (state.is != Is::kDone) {
    out.set_state(state.is == Is::kWaiting ? In::WAITING : state.is == Is::kInFlight ? In::IN_FLIGHT : In::WAITING_FOR_RETRY);
    return out;
  }
  for (const broker::TraceEvent& event : events) {
    if (event.time_ms >= state.since_ms && event.group == state.group && (state.client_id.empty() || event.client == state.client_id)) out.set_state(EndAfter(event.kind));
  }
  return out;
}

FindMessagesResponse Merge(const FindMessagesRequest& request, std::vector<FindMessagesResponse> answers, ListOrder order) {
  const bool by_due = order == ListOrder::kNextDueFirst, by_time = ByTime(request) && !by_due;
  const bool ascending = by_due || (by_time && order == ListOrder::kOldestFirst);
  const bool by_key = !request.key().empty() && !by_due;
  const auto place_of = [=](const StoredMessage& message) { return by_due ? DuePlaceOf(message) : by_key ? KeyPlaceOf(message) : PlaceOf(message); };
  bool has_pages = by_time || by_key;
  const auto precedes = [ascending](const FindPlace& a, const FindPlace& b) { return ascending ? a < b : a > b; };
  FindMessagesResponse merged;
  std::vector<std::pair<FindPlace, StoredMessage*>> messages;
  // A shard that stopped at its page's end may have others behind it: nobody's messages from behind the first such end count yet.
  std::optional<FindPlace> end;
  for (FindMessagesResponse& answer : answers) {
    if (answer.more()) merged.set_more(true);
    if (by_key && answer.more() && answer.next_page().empty()) has_pages = false;  // a next page would leave out the rest of this shard
    if (const std::optional<FindPlace> reached = ParsePage(answer.next_page()); reached && (!end || precedes(*reached, *end))) end = reached;
    for (StoredMessage& message : *answer.mutable_messages()) messages.emplace_back(place_of(message), &message);
  }
  std::stable_sort(messages.begin(), messages.end(), [&](const auto& a, const auto& b) { return precedes(a.first, b.first); });
  for (auto& [place, message] : messages) {
    if (has_pages && end && precedes(*end, place)) break;
    if (merged.messages_size() == MaxOf(request)) {
      merged.set_more(true);
      end = place_of(*merged.messages().rbegin());
      break;
    }
    *merged.add_messages() = std::move(*message);
  }
  if (has_pages && end) merged.set_next_page(PageText(*end));
  return merged;
}

broker::FindCommand WindowOfKey(broker::FindCommand command) {
  if (command.after) command.to = std::min(command.to, absl::FromUnixMillis(command.after->store_time_ms) + absl::Milliseconds(1));
  command.after.reset();
  command.max_messages = kMaxMessages;
  return command;
}

FindMessagesResponse PageOfKey(const FindMessagesRequest& request, FindMessagesResponse window) {
  const std::optional<FindPlace> after = ParsePage(request.page());
  auto& messages = *window.mutable_messages();
  std::vector<FindPlace> places;
  for (const StoredMessage& message : messages) places.push_back(KeyPlaceOf(message));
  if (window.more() && !places.empty()) {
    const auto [oldest, newest] = std::minmax_element(places.begin(), places.end());
    if (oldest->store_time_ms < (after ? *after : *newest).store_time_ms) {
      // The window may lack some messages of its oldest millisecond, so the next one begins with all of these. "~" sorts after every shard.
      window.set_next_page(PageText({.store_time_ms = oldest->store_time_ms, .shard = "~"}));
    } else if (!after || *oldest < *after) {
      window.set_next_page(PageText(*oldest));
    }
  }
  const auto was_shown = [&after](const StoredMessage& message) { return after && KeyPlaceOf(message) >= *after; };
  messages.erase(std::remove_if(messages.begin(), messages.end(), was_shown), messages.end());
  std::vector<FindMessagesResponse> answers;
  answers.push_back(std::move(window));
  return Merge(request, std::move(answers));
}

}  // namespace fulmar::admin
