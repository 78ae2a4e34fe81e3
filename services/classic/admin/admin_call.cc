#include "services/classic/admin/admin_call.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/json_text.h"
#include "services/common/base/errors.h"
#include "services/common/security/audit_trail.h"

namespace fulmar::classic {
namespace {

constexpr absl::Duration kShardPatience = absl::Seconds(3);  // mqadmin waits for five

// For the audit log. Credentials are no part of what was asked.
std::string Shown(const Frame& request) {
  std::string text;
  for (const auto& [name, value] : request.fields.all()) {
    if (name == "Signature" || name == "AccessKey" || name == "SecurityToken") continue;
    absl::StrAppend(&text, text.empty() ? "" : " ", name, ": ", value);
  }
  if (!request.body.empty()) absl::StrAppend(&text, text.empty() ? "" : " ", request.body.view());
  return text;
}

// A shard that describes something has fetched its definition. What it says does not matter: the change is stored.
template <class State>
auto AnswerAfterDescription(common::Executor& loop, Reply reply) {
  const auto answer = [open = std::make_shared<Reply>(std::move(reply))] {
    if (*open) std::exchange(*open, nullptr)({});
  };
  loop.After(kShardPatience, answer);
  return OnLoop<absl::StatusOr<State>>(loop, [answer](const absl::StatusOr<State>&) { answer(); });
}

void RunSteps(size_t next, size_t count, const std::function<void(size_t, Reply)>& step, Reply reply) {
  if (next == count) return std::move(reply)({});
  step(next, [next, count, step, reply = std::move(reply)](Answer answer) mutable {
    if (answer.code != kSuccess) return std::move(reply)(std::move(answer));
    RunSteps(next + 1, count, step, std::move(reply));
  });
}

}  // namespace

void OneAfterTheOther(size_t count, std::function<void(size_t, Reply)> step, Reply reply) {
  RunSteps(0, count, step, std::move(reply));
}

void ForEachListed(const Call& call, const char* name, std::function<void(nlohmann::json, Reply)> step, Reply reply) {
  absl::StatusOr<nlohmann::json> body = ParseJsonBody(call.request.body.view(), "the list of configurations");
  if (!body.ok()) return std::move(reply)(ErrorAnswer(body.status()));
  const auto list = std::make_shared<nlohmann::json>(std::move((*body)[name]));
  if (!list->is_array())
    return std::move(reply)(ErrorAnswer(errors::BadRequest(absl::StrCat("the request has no list ", name))));
  OneAfterTheOther(
      list->size(),
      [list, step = std::move(step)](size_t number, Reply done) { step(std::move((*list)[number]), std::move(done)); },
      std::move(reply));
}

Answer ToolError(std::string remark) {
  return {.code = kSystemError, .remark = std::move(remark), .fields = {}, .body = {}};
}

void AnswerOnceTopicIsCurrent(const Core& core, std::string topic, Reply reply) {
  core.shard.DescribeTopic(std::move(topic), AnswerAfterDescription<broker::TopicState>(core.loop, std::move(reply)));
}

void AnswerOnceGroupIsCurrent(const Core& core, std::string group, Reply reply) {
  core.shard.DescribeGroup(std::move(group), AnswerAfterDescription<broker::GroupState>(core.loop, std::move(reply)));
}

void AddAdminCall(CallTable& calls, RequestCode code, std::string_view name, CallTable::Handler handler) {
  calls.Add(code, [&calls, name = std::string(name), handler = std::move(handler)](Call call, Reply reply) {
    if (const absl::Status allowed = call.caller.CheckAdmin(name); !allowed.ok())
      return std::move(reply)(ErrorAnswer(allowed));
    if (calls.Audits(call.caller))
      security::AuditTrail::Log({call.caller.name(), call.session->peer().ToText(), name, Shown(call.request)});
    handler(std::move(call), std::move(reply));
  });
}

Answer JsonAnswer(const nlohmann::json& body) {
  Answer answer;
  answer.body = body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  return answer;
}

void QueueTable::Add(std::string_view topic, int32_t queue, const nlohmann::json& value) {
  if (!entries_.empty()) entries_.push_back(',');
  entries_.append(R"({"brokerName":)");
  AppendJsonText(entries_, broker_);
  absl::StrAppend(&entries_, R"(,"queueId":)", queue, R"(,"topic":)");
  AppendJsonText(entries_, topic);
  absl::StrAppend(&entries_, "}:", value.dump());
}

std::string QueueTable::Text(std::string_view more) const {
  return absl::StrCat(R"({"offsetTable":{)", entries_, "}", more, "}");
}

}  // namespace fulmar::classic
