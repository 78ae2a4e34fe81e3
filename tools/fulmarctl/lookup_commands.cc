// Stored messages, looked at: nothing is received, and nothing changes.
#include "tools/fulmarctl/lookup_commands.h"

#include <algorithm>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/insight_commands.h"
#include "tools/fulmarctl/message_output.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using admin::v1::FindMessagesRequest;
using admin::v1::StoredMessage;
using nlohmann::ordered_json;

constexpr size_t kPreviewColumns = 40;

struct GetArguments {
  std::string id, topic;
  bool raw = false;
};

struct FindArguments {
  std::string topic, key, from, to, tag, sql, page, contains;
  bool newest_first = false, delayed = false;
  int max = 20;
};

absl::Status NoMessage(const Session& session, const GetArguments& arguments) {
  const bool may_be_hidden = arguments.topic.empty() && (!session.options().access_key.empty() || session.options().token);
  return absl::NotFoundError(absl::StrCat("no message '", arguments.id, "' is stored in ", arguments.topic.empty() ? "any topic" : "topic " + arguments.topic,
                                          ": it never was, or it is already deleted (broker.retention.time and .bytes, or a limit of its topic)",
                                          may_be_hidden ? ". Unless you have the right admin, only the topics in your sub were searched" : ""));
}

const char* StageName(admin::v1::MessageStage stage) {
  switch (stage) {
    case admin::v1::MESSAGE_STAGE_IN_QUEUE: return "in queue";
    case admin::v1::MESSAGE_STAGE_TIMER: return "waits for its time";
    case admin::v1::MESSAGE_STAGE_HALF: return "in an open transaction";
    case admin::v1::MESSAGE_STAGE_RECALLED: return "recalled";
    case admin::v1::MESSAGE_STAGE_ROLLED_BACK: return "rolled back";
    case admin::v1::MESSAGE_STAGE_TOPIC_DELETED: return "topic deleted";
    default: return "unknown";
  }
}

// "queue 3 offset 17", "waits for its time, 2030-01-31T08:00:00.000Z", "recalled"
std::string PlaceText(const StoredMessage& stored) {
  const v2::SystemProperties& system = stored.message().system_properties();
  if (stored.stage() == admin::v1::MESSAGE_STAGE_IN_QUEUE) return absl::StrCat("queue ", system.queue_id(), " offset ", system.queue_offset(), InChannelText(stored.message()));
  if (!stored.has_due()) return StageName(stored.stage());
  return absl::StrCat(StageName(stored.stage()), ", ", TimeText(TimeOf(stored.due())));
}

ordered_json ToJson(const StoredMessage& stored) {
  ordered_json out = MessageJson(stored.message());
  out["bodyBytes"] = stored.body_bytes();
  out["shard"] = stored.shard();
  out["stage"] = StageName(stored.stage());
  if (stored.has_due()) out["due"] = TimeText(TimeOf(stored.due()));
  if (stored.dead_letter_state() != admin::v1::DEAD_LETTER_STATE_UNSPECIFIED) out["state"] = LetterStateText(stored);
  return out;
}

std::string HeadLine(const StoredMessage& stored) {
  const v2::Message& message = stored.message();
  return absl::StrCat("── ", EscapedText(message.system_properties().message_id()), "  topic ", message.topic().name(), "  ", PlaceText(stored), "  on ", stored.shard(),
                      "  stored ", TimeText(TimeOf(message.system_properties().store_timestamp())), "\n");
}

void WarnOfMissing(const google::protobuf::RepeatedPtrField<std::string>& shards) {
  for (const std::string& shard : shards) std::cerr << "warning: shard '" << shard << "' is not there now, and may have further copies\n";
}

// ---- get

absl::Status Get(Session& session, const GetArguments& arguments, bool json) {
  FindMessagesRequest request;
  request.set_message_id(arguments.id);
  request.set_topic(session.WholeName(arguments.topic));
  const auto found = CallAdmin(session, &AdminService::Stub::FindMessages, request);
  if (!found.ok()) return found.status();
  if (found->messages().empty()) return NoMessage(session, arguments);
  WarnOfMissing(found->missing_shards());
  if (arguments.raw) {
    std::cout << found->messages(0).message().body();
    return absl::OkStatus();
  }
  for (const StoredMessage& stored : found->messages()) {
    if (json) std::cout << ToJson(stored).dump() << "\n";
    else std::cout << HeadLine(stored) << ContentText(stored.message());
  }
  return absl::OkStatus();
}

// ---- find

std::vector<std::string> RowOf(const StoredMessage& stored) {
  const v2::Message& message = stored.message();
  const v2::SystemProperties& system = message.system_properties();
  return {TimeText(TimeOf(system.store_timestamp())), EscapedText(system.message_id()), system.has_tag() ? system.tag() : "-",
          system.keys().empty() ? "-" : absl::StrJoin(system.keys(), ","), PlaceText(stored), BytesText(static_cast<uint64_t>(stored.body_bytes())),
          PreviewText(message.body(), static_cast<size_t>(stored.body_bytes()), kPreviewColumns)};
}

absl::StatusOr<FindMessagesRequest> RequestOf(const Session& session, const FindArguments& arguments) {
  FindMessagesRequest request;
  request.set_topic(session.WholeName(arguments.topic));
  request.set_key(arguments.key);
  request.set_page(arguments.page);
  for (const auto& [text, out] : {std::pair(&arguments.from, &FindMessagesRequest::mutable_from), std::pair(&arguments.to, &FindMessagesRequest::mutable_to)}) {
    if (text->empty()) continue;
    const auto moment = MomentProto(*text);
    if (!moment.ok()) return moment.status();
    *(request.*out)() = *moment;
  }
  if (!arguments.sql.empty() || !arguments.tag.empty()) {
    request.mutable_filter()->set_type(arguments.sql.empty() ? v2::TAG : v2::SQL);
    request.mutable_filter()->set_expression(arguments.sql.empty() ? arguments.tag : arguments.sql);
  }
  return request;
}

admin::v1::SearchMessagesRequest SearchOf(const FindArguments& arguments, const FindMessagesRequest& find) {
  admin::v1::SearchMessagesRequest request;
  *request.mutable_find() = find;
  request.set_body_contains(arguments.contains);
  request.set_newest_first(arguments.newest_first);
  request.set_delayed(arguments.delayed);
  return request;
}

void PrintFound(const std::vector<std::vector<std::string>>& rows) {
  if (!rows.empty()) std::cout << Table({"STORED", "MESSAGE", "TAG", "KEYS", "WHERE", "BODY", ""}, rows);
}

// A list of delayed messages lacks a next page only while a shard runs release 0.4.0.
std::string OptionForMore(const FindArguments& arguments, const admin::v1::FindMessagesResponse& page, absl::Time last) {
  if (!page.next_page().empty()) return absl::StrCat("--page ", page.next_page());
  return arguments.delayed ? "--max, up to 1000" : absl::StrCat("--to ", TimeText(last + absl::Milliseconds(1)));
}

absl::Status Find(Session& session, const FindArguments& arguments, bool json) {
  auto request = RequestOf(session, arguments);
  if (!request.ok()) return request.status();
  if (!json) request->set_body_bytes(4 * kPreviewColumns);
  std::vector<std::vector<std::string>> rows;
  MessagePages pages(session);
  common::ProgressLines progress("message find");
  admin::v1::FindMessagesResponse page;
  std::optional<absl::Time> last;  // when the last message of the list was stored
  int64_t looked_at = 0;
  int left = arguments.max;
  do {
    request->set_max_messages(std::min(left, kPageMessages));
    const bool was_complete = pages.CheckComplete().ok();
    auto found = pages.Read(SearchOf(arguments, *request));
    // A shard has gone away in the middle. No later page would lead back to the messages that this one lacks.
    if (found.ok() && looked_at > 0 && was_complete && !pages.CheckComplete().ok()) found = pages.CheckComplete();
    if (!found.ok() && looked_at > 0) {  // What a long search has found is not lost, and it need not begin again.
      PrintFound(rows);
      std::cerr << "the search has stopped; to go on: --page " << request->page() << "\n";
    }
    if (!found.ok()) return found.status();
    page = *std::move(found);
    for (const StoredMessage& stored : page.messages()) {
      last = TimeOf(stored.message().system_properties().store_timestamp());
      if (json) std::cout << ToJson(stored).dump() << "\n";
      else rows.push_back(RowOf(stored));
    }
    left -= page.messages_size();
    looked_at += std::max<int64_t>(page.looked_at(), page.messages_size());
    progress.Count(looked_at, absl::StrCat("messages searched, ", arguments.max - left, " found"));
    request->set_page(page.next_page());
  } while (!page.next_page().empty() && left > 0);

  PrintFound(rows);
  if (page.more() && !last) return IncompleteAnswer("the search has stopped before its end without a match, and the server gave no page to go on with");
  if (page.more()) std::cerr << "there may be more: " << OptionForMore(arguments, page, *last) << "\n";
  const absl::Status complete = pages.CheckComplete();
  if (!json && !last && complete.ok()) std::cerr << "nothing found\n";
  return complete;
}

// ---- trace

const char* EventName(admin::v1::TraceKind kind) {
  switch (kind) {
    case admin::v1::TRACE_KIND_STORED: return "stored";
    case admin::v1::TRACE_KIND_DELIVERED: return "delivered";
    case admin::v1::TRACE_KIND_ACKNOWLEDGED: return "acknowledged";
    case admin::v1::TRACE_KIND_RESCHEDULED: return "rescheduled";
    case admin::v1::TRACE_KIND_DEAD_LETTERED: return "dead-lettered";
    case admin::v1::TRACE_KIND_EXPIRED: return "expired";
    case admin::v1::TRACE_KIND_RETURNED: return "returned";
    case admin::v1::TRACE_KIND_PULLED: return "pulled";
    case admin::v1::TRACE_KIND_RELEASED: return "released";
    case admin::v1::TRACE_KIND_RECALLED: return "recalled";
    case admin::v1::TRACE_KIND_ROLLED_BACK: return "rolled back";
    case admin::v1::TRACE_KIND_GIVEN_UP: return "given up";
    case admin::v1::TRACE_KIND_FILTERED: return "filtered out";
    case admin::v1::TRACE_KIND_HANDED_BACK: return "handed back";
    case admin::v1::TRACE_KIND_SKIPPED: return "skipped";
    default: return "unknown";
  }
}

// WAITING_FOR_RETRY becomes "waiting for retry".
std::string StateName(admin::v1::MessageInGroup::State state) {
  if (state == admin::v1::MessageInGroup::FILTERED) return "filtered out";
  return absl::StrReplaceAll(absl::AsciiStrToLower(admin::v1::MessageInGroup::State_Name(state)), {{"_", " "}});
}

ordered_json ToJson(const admin::v1::MessageTrace& trace) {
  const v2::SystemProperties& system = trace.message().message().system_properties();
  ordered_json out = {{"messageId", system.message_id()},
                      {"topic", trace.message().message().topic().name()},
                      {"shard", trace.message().shard()},
                      {"stage", StageName(trace.message().stage())},
                      {"queue", system.queue_id()},
                      {"offset", system.queue_offset()},
                      {"events", ordered_json::array()}};
  if (system.has_lite_topic()) out["channel"] = system.lite_topic();
  for (const admin::v1::TraceEvent& event : trace.events()) {
    out["events"].push_back({{"time", TimeText(TimeOf(event.time()))},
                             {"event", EventName(event.kind())},
                             {"group", event.group()},
                             {"attempt", event.attempt()},
                             {"client", event.client_id()}});
  }
  out["groups"] = ordered_json::array();
  for (const admin::v1::MessageInGroup& in : trace.groups())
    out["groups"].push_back({{"group", in.group()}, {"client", in.client_id()}, {"state", StateName(in.state())}});
  return out;
}

absl::Time StoreTimeOf(const admin::v1::MessageTrace& trace) { return TimeOf(trace.message().message().system_properties().store_timestamp()); }

// Messages of other topics may have the same id.
const std::string& OriginOfCopy(const v2::Message& message) {
  return message.system_properties().has_dead_letter_queue() ? message.system_properties().dead_letter_queue().topic() : message.topic().name();
}

// "dead" is not the end of a message if the group has got it again since.
std::string LaterStateText(const admin::v1::MessageTrace& trace, const admin::v1::MessageInGroup& in, const admin::v1::TraceMessageResponse& all) {
  if (in.state() != admin::v1::MessageInGroup::DEAD && in.state() != admin::v1::MessageInGroup::HANDED_BACK) return "";
  std::string text;
  absl::Time latest = StoreTimeOf(trace);
  for (const admin::v1::MessageTrace& copy : all.traces()) {
    const v2::Message& retry = copy.message().message();
    if (retry.topic().name() != absl::StrCat("%RETRY%", in.group()) || OriginOfCopy(retry) != OriginOfCopy(trace.message().message())) continue;
    if (StoreTimeOf(copy) <= latest) continue;
    latest = StoreTimeOf(copy);
    const auto state = std::ranges::find(copy.groups(), in.group(), &admin::v1::MessageInGroup::group);
    text = absl::StrCat(", then retried", state == copy.groups().end() ? "" : ": " + StateName(state->state()));
  }
  return text;
}

void Print(const admin::v1::MessageTrace& trace, const admin::v1::TraceMessageResponse& all) {
  std::cout << HeadLine(trace.message());
  std::vector<std::vector<std::string>> rows;
  const auto text = [](const std::string& value) { return value.empty() ? std::string("-") : value; };
  for (const admin::v1::TraceEvent& event : trace.events()) {
    rows.push_back({TimeText(TimeOf(event.time())), EventName(event.kind()), text(event.group()), event.attempt() > 0 ? absl::StrCat(event.attempt()) : "-",
                    text(event.client_id())});
  }
  if (!rows.empty()) std::cout << Table({"TIME", "EVENT", "GROUP", "ATTEMPT", "CLIENT"}, rows);
  const bool is_retry = trace.message().message().topic().name().starts_with("%RETRY%");  // nobody has sent that copy
  if (!is_retry && (trace.events().empty() || trace.events(0).kind() != admin::v1::TRACE_KIND_STORED)) {
    std::cout << "(earlier events are already deleted: broker.trace.bytes; or another replica was the leader then)\n";
  }
  for (const admin::v1::MessageInGroup& in : trace.groups()) {
    std::cout << "for " << in.group() << (in.client_id().empty() ? "" : " at ") << in.client_id() << ": " << StateName(in.state())
              << (in.state() == admin::v1::MessageInGroup::UNKNOWN ? " (the group is past it: it began later, was reset, or the events are deleted)" : "")
              << LaterStateText(trace, in, all) << "\n";
  }
}

bool HasFailed(const admin::v1::MessageTrace& trace) {
  return std::ranges::any_of(trace.groups(), [](const admin::v1::MessageInGroup& in) {
    return in.state() == admin::v1::MessageInGroup::DEAD || in.state() == admin::v1::MessageInGroup::HANDED_BACK;
  });
}

absl::Status Trace(Session& session, const GetArguments& arguments, bool json) {
  admin::v1::TraceMessageRequest request;
  request.set_message_id(arguments.id);
  request.set_topic(session.WholeName(arguments.topic));
  const auto traced = CallAdmin(session, &AdminService::Stub::TraceMessage, request);
  if (!traced.ok()) return traced.status();
  if (traced->traces().empty()) return NoMessage(session, arguments);
  auto all = traced;
  if (!json && !request.topic().empty() && std::ranges::any_of(traced->traces(), HasFailed)) {  // its retries are in other topics
    request.clear_topic();
    request.set_message_id(traced->traces(0).message().message().system_properties().message_id());
    all = CallAdmin(session, &AdminService::Stub::TraceMessage, request);
    if (!all.ok()) return all.status();
  }
  WarnOfMissing(all->missing_shards());
  for (const admin::v1::MessageTrace& trace : traced->traces()) {
    if (json) std::cout << ToJson(trace).dump() << "\n";
    else Print(trace, *all);
  }
  return absl::OkStatus();
}

void AddIdOptions(CLI::App& command, GetArguments& arguments) {
  command.add_option("ID", arguments.id, "The message's id, or the offsetMsgId that a classic producer got")->required();
  command.add_option("--topic", arguments.topic, "Search only this topic");
}

}  // namespace

absl::StatusOr<admin::v1::FindMessagesResponse> MessagePages::Read(const admin::v1::SearchMessagesRequest& request) {
  const auto answer = CallInsight(session_, &InsightStub::SearchMessages, request);
  if (!answer.ok()) return answer.status();
  for (const admin::v1::MissingShard& missing : answer->missing()) missing_.insert(missing.shard());
  return answer->found();
}

absl::Status MessagePages::CheckComplete() const {
  if (missing_.empty()) return absl::OkStatus();
  return IncompleteAnswer(absl::StrCat("the messages on shard '", absl::StrJoin(missing_, "', '"), "' were left out, because it is away"));
}

void AddLookupCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* message = app.add_subcommand("message", "Find stored messages and what happened to them, without receiving them")->require_subcommand(1);

  auto get_arguments = std::make_shared<GetArguments>();
  CLI::App* get = message->add_subcommand("get", "Show every copy of the message with this id, including dead letters");
  AddIdOptions(*get, *get_arguments);
  get->add_flag("--raw", get_arguments->raw, "Print only the body, unchanged");
  get->callback([&invocation, get_arguments] {
    invocation.run = [&invocation, get_arguments](Session& session) { return Get(session, *get_arguments, invocation.json); };
  });

  auto find_arguments = std::make_shared<FindArguments>();
  CLI::App* find = message->add_subcommand("find", "List messages of a topic: with --key, the newest first; otherwise the oldest first");
  find->add_option("TOPIC", find_arguments->topic, "The topic's name")->required();
  find->add_option("--key", find_arguments->key, "Only messages with this key");
  find->add_option("--from", find_arguments->from, "Stored at this time (RFC 3339) or later; or an age: 2h");
  find->add_option("--to", find_arguments->to, "Stored before this time; or an age");
  CLI::Option* tag = find->add_option("--tag", find_arguments->tag, "Only these tags: \"a || b\"");
  find->add_option("--sql", find_arguments->sql, "Only messages that match this expression (docs/sql-filters.md)")->excludes(tag);
  find->add_option("--contains", find_arguments->contains, "Only messages with this text in their body");
  find->add_flag("--newest-first", find_arguments->newest_first, "Begin with the newest message");
  find->add_flag("--delayed", find_arguments->delayed, "List the messages that wait for their time, the next one first");
  find->add_option("--max", find_arguments->max, "At most this many messages")->check(CLI::Range(1, 1000000))->capture_default_str();
  find->add_option("--page", find_arguments->page, "Continue an earlier list. Repeat its other options");
  find->callback([&invocation, find_arguments] {
    invocation.run = [&invocation, find_arguments](Session& session) { return Find(session, *find_arguments, invocation.json); };
  });

  auto trace_arguments = std::make_shared<GetArguments>();
  CLI::App* trace = message->add_subcommand("trace", "Show who sent a message, who received it, and what happened to it");
  AddIdOptions(*trace, *trace_arguments);
  trace->callback([&invocation, trace_arguments] {
    invocation.run = [&invocation, trace_arguments](Session& session) { return Trace(session, *trace_arguments, invocation.json); };
  });
}

}  // namespace fulmar::ctl
