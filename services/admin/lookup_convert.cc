#include "services/admin/lookup_convert.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>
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

// Where a list goes on: "store time/queue/offset/shard", and ",below:from:shard" for each part.
//
// Only a search by key has parts. It goes in rounds, in each of which `after` moves through one part of each shard's log. In the first round, a shard
// is listed once its work has ended its part. Later rounds list all shards that have something left.
struct ListPage {
  std::optional<FindPlace> after;
  std::map<std::string, broker::PartOfLog> parts = {};

  broker::PartOfLog PartOf(const std::string& shard) const {
    if (parts.contains(shard)) return parts.at(shard);
    const bool is_first_round = parts.empty() || parts.begin()->second.below == broker::PartOfLog::kTop;
    return is_first_round ? broker::PartOfLog() : broker::PartOfLog{.below = {}};
  }
};

std::string PageText(const ListPage& page) {
  std::string text;
  if (page.after) absl::StrAppend(&text, page.after->store_time_ms, "/", page.after->queue, "/", page.after->offset, "/", page.after->shard);
  for (const auto& [shard, part] : page.parts) absl::StrAppend(&text, ",", part.below.value, ":", part.from.value, ":", shard);
  return text;
}

// An empty text is the first page.
std::optional<ListPage> ParsePage(const std::string& text) {
  const std::vector<std::string_view> pieces = absl::StrSplit(text, ',');
  ListPage page;
  if (!pieces[0].empty()) {
    const std::vector<std::string> fields = absl::StrSplit(pieces[0], absl::MaxSplits('/', 3));
    FindPlace& place = page.after.emplace();
    if (fields.size() != 4 || !absl::SimpleAtoi(fields[0], &place.store_time_ms) || !absl::SimpleAtoi(fields[1], &place.queue) ||
        !absl::SimpleAtoi(fields[2], &place.offset)) {
      return std::nullopt;
    }
    place.shard = fields[3];
  }
  for (size_t i = 1; i < pieces.size(); ++i) {
    const std::vector<std::string> fields = absl::StrSplit(pieces[i], absl::MaxSplits(':', 2));
    broker::PartOfLog part;
    if (fields.size() != 3 || !absl::SimpleAtoi(fields[0], &part.below.value) || !absl::SimpleAtoi(fields[1], &part.from.value) ||
        part.from.value < 0 || part.below < part.from) {
      return std::nullopt;
    }
    page.parts[fields[2]] = part;
  }
  return page;
}

// Collects what the shards' answers say about the parts of the next page.
class NextParts {
 public:
  explicit NextParts(const FindMessagesRequest& request) : this_round_(ParsePage(request.page()).value_or(ListPage())) {}

  void Add(const ListPage& of_shard) {
    for (const auto& [shard, part] : of_shard.parts) {
      if (!of_shard.after) next_round_.parts[shard] = part;
      // The part must end at the same position on every page, or messages in between would be in neither round.
      LogPosition& from = this_round_.parts.try_emplace(shard).first->second.from;
      from = std::max(from, of_shard.after ? part.from : part.below);
    }
  }
  // `end`: where the page has ended, unless it was the last one of its round.
  ListPage After(const std::optional<FindPlace>& end) const { return end ? ListPage{end, this_round_.parts} : next_round_; }

 private:
  ListPage this_round_, next_round_;
};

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

FindPlace DuePlaceOf(const StoredMessage& message) { return {absl::ToUnixMillis(v2edge::FromProto(message.due())), message.shard(), 0, message.timer()}; }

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
  const std::optional<ListPage> page = ParsePage(request.page());
  if (!page || (!request.page().empty() && !command.message_id.empty()) || (!page->parts.empty() && command.key.empty())) {
    return absl::InvalidArgumentError(
        absl::StrCat("page '", request.page(), "': expected next_page of the answer before, to a list by time or key, or of delayed messages"));
  }
  command.after = page->after;
  return command;
}

StoredMessage ToProto(const std::string& shard, const broker::FoundMessage& found, size_t body_bytes) {
  StoredMessage out;
  out.set_shard(shard);
  out.set_stage(static_cast<admin::v1::MessageStage>(found.stage));  // same numbers
  if (found.due_ms) *out.mutable_due() = v2edge::ToProto(absl::FromUnixMillis(*found.due_ms));
  if (found.stage == broker::MessageStage::kTimer) out.set_timer(found.held);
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
  response.set_looked_at(outcome.looked_at);
  if (outcome.more && outcome.reached) response.set_next_page(PageText({outcome.reached}));
  if (outcome.rest_below) response.set_next_page(PageText({.parts = {{shard, {.below = *outcome.rest_below}}}}));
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
  bool has_pages = request.message_id().empty();
  const auto precedes = [ascending](const FindPlace& a, const FindPlace& b) { return ascending ? a < b : a > b; };
  FindMessagesResponse merged;
  std::vector<std::pair<FindPlace, StoredMessage*>> messages;
  // A shard that stopped at its page's end may have others behind it: nobody's messages from behind the first such end count yet.
  std::optional<FindPlace> end;
  NextParts parts(request);
  for (FindMessagesResponse& answer : answers) {
    if (answer.more()) merged.set_more(true);
    merged.set_looked_at(merged.looked_at() + answer.looked_at());
    if (!by_time && answer.more() && answer.next_page().empty()) has_pages = false;  // a next page would leave out the rest of this shard
    // A shard of release 0.4.0 numbers no timers, and would begin each page with its first one.
    if (by_due && !answer.messages().empty() && answer.messages(0).timer() == 0) has_pages = false;
    const ListPage next = ParsePage(answer.next_page()).value_or(ListPage());
    if (next.after && (!end || precedes(*next.after, *end))) end = next.after;
    parts.Add(next);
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
  if (has_pages) merged.set_next_page(PageText(parts.After(end)));
  if (!merged.next_page().empty()) merged.set_more(true);
  return merged;
}

broker::FindCommand WindowOfKey(broker::FindCommand command, const std::string& page, const std::string& shard) {
  command.part = ParsePage(page).value_or(ListPage()).PartOf(shard);
  if (command.after) command.to = std::min(command.to, absl::FromUnixMillis(command.after->store_time_ms) + absl::Milliseconds(1));
  command.after.reset();
  command.max_messages = kMaxMessages;
  return command;
}

FindMessagesResponse PageOfKey(const FindMessagesRequest& request, FindMessagesResponse window) {
  const std::optional<FindPlace> after = ParsePage(request.page()).value_or(ListPage()).after;
  auto& messages = *window.mutable_messages();
  std::vector<FindPlace> places;
  for (const StoredMessage& message : messages) places.push_back(KeyPlaceOf(message));
  if (window.more() && !places.empty()) {
    const auto [oldest, newest] = std::minmax_element(places.begin(), places.end());
    if (oldest->store_time_ms < (after ? *after : *newest).store_time_ms) {
      // The window may lack some messages of its oldest millisecond, so the next one begins with all of these. "~" sorts after every shard.
      window.set_next_page(PageText({FindPlace{.store_time_ms = oldest->store_time_ms, .shard = "~"}}));
    } else if (!after || *oldest < *after) {
      window.set_next_page(PageText({*oldest}));
    }
  }
  const auto was_shown = [&after](const StoredMessage& message) { return after && KeyPlaceOf(message) >= *after; };
  messages.erase(std::remove_if(messages.begin(), messages.end(), was_shown), messages.end());
  std::vector<FindMessagesResponse> answers;
  answers.push_back(std::move(window));
  return Merge(request, std::move(answers));
}

}  // namespace fulmar::admin
