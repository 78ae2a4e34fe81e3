#include "services/gateway/classic_shards.h"

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "services/classic/routes/route_calls.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/send_header.h"
#include "services/common/base/errors.h"

namespace fulmar::gateway {
namespace {

// Of one client, that not all shards have had yet. Tools ask one at a time.
constexpr size_t kMaxOpenQuestions = 64;

enum class Reach { kNamed, kAll, kInTurn, kHoldersInTurn, kFinder, kHolder, kAny };

Reach ReachOf(int32_t code) {
  switch (code) {
    case classic::kUpdateAndCreateTopic:
    case classic::kUpdateAndCreateStaticTopic:
    case classic::kQueryTopicConsumeByWho:
    case classic::kConsumeMessageDirectly:
      return Reach::kHolder;
    case classic::kHeartBeat:
    case classic::kUnregisterClient:
      return Reach::kAll;
    case classic::kGetBrokerRuntimeInfo:
    case classic::kGetBrokerConfig:
    case classic::kGetBrokerConsumeStats:
    case classic::kGetConsumeStats:
    case classic::kGetAllConsumerOffset:
      return Reach::kInTurn;
    case classic::kGetTopicStatsInfo:
    case classic::kViewBrokerStatsData:
    case classic::kInvokeBrokerToResetOffset:
    case classic::kQueryMessage:
      return Reach::kHoldersInTurn;
    case classic::kViewMessageById:
      return Reach::kFinder;
    case classic::kSendMessage:
    case classic::kSendMessageV2:
    case classic::kSendBatchMessage:
    case classic::kEndTransaction:
    case classic::kRecallMessage:
    case classic::kPullMessage:
    case classic::kLitePullMessage:
    case classic::kPopMessage:
    case classic::kAckMessage:
    case classic::kChangeInvisibleTime:
    case classic::kQueryConsumerOffset:
    case classic::kUpdateConsumerOffset:
    case classic::kSearchOffsetByTimestamp:
    case classic::kGetMaxOffset:
    case classic::kGetMinOffset:
    case classic::kGetEarliestMessageStoreTime:
    case classic::kConsumerSendMessageBack:
    case classic::kLockBatchMessageQueue:
    case classic::kUnlockBatchMessageQueue:
    case classic::kStoreCopies:
    case classic::kListOrigins:
    case classic::kEndConsumedCopies:
      return Reach::kNamed;
    default:
      return Reach::kAny;
  }
}

// Clients ask each broker for its own queues.
std::string ShardOfLocks(std::string_view body) {
  const absl::StatusOr<nlohmann::json> json = classic::ParseJsonBody(body, "a request for queue locks");
  if (!json.ok()) return "";
  const auto queues = json->find("mqSet");
  if (queues == json->end() || !queues->is_array() || queues->empty()) return "";
  const auto name = queues->front().find("brokerName");
  return name != queues->front().end() && name->is_string() ? name->get<std::string>() : "";
}

// Empty: none.
std::string ShardNamedIn(const classic::Frame& request) {
  switch (request.code) {
    case classic::kSendMessageV2:
    case classic::kSendBatchMessage:
      return std::string(request.fields.Text("n"));
    case classic::kLockBatchMessageQueue:
    case classic::kUnlockBatchMessageQueue:
      return ShardOfLocks(request.body.view());
    default:
      return std::string(request.fields.Text("bname"));
  }
}

// What the shards that were asked the same have in common.
struct Asked {
  size_t unanswered = 0;
  classic::Reply reply;
  std::optional<classic::Answer> found;
};

}  // namespace

ClassicShards::ClassicShards(const classic::CallTable& calls, ClassicClients& clients, ShardsClient& leaders,
                             registry::ShardDirectory& directory, absl::Duration all_heard)
    : clients_(clients),
      leaders_(leaders),
      directory_(directory),
      clock_(calls.clock()),
      all_heard_(all_heard),
      ends_(std::make_shared<classic::KeptEnds>(
          calls, [this](classic::Call call, classic::Reply reply) { PassOnce(std::move(call), std::move(reply)); })) {}

void ClassicShards::Pass(classic::Call call, classic::Reply reply) {
  if (call.request.code == classic::kEndTransaction) return PassEnd(std::move(call), std::move(reply));
  // Clients wait only a second for a lock, and ask again by themselves.
  if (IsAboutLocks(call.request) || (early_.empty() && KnowsShardsFor(call)))
    return PassOnce(std::move(call), std::move(reply));
  classic::Session& session = *call.session;
  early_.Try(session, [this, call = std::move(call), reply = std::move(reply)]() mutable {
    if (!KnowsShardsFor(call)) return false;
    PassOnce(std::move(call), std::move(reply));
    return true;
  });
}

bool ClassicShards::KnowsShardsFor(const classic::Call& call) {
  if (clock_.Steady() >= all_heard_) return true;
  const Reach reach = ReachOf(call.request.code);
  if (const std::string named = ShardNamedIn(call.request); reach == Reach::kNamed && !named.empty())
    return Knows(*call.session, std::string(registry::ShardInName(named)));
  // A tool would take the answers of some shards for those of all.
  if (reach != Reach::kNamed && reach != Reach::kAll && reach != Reach::kAny) return false;
  // A client that names no shards stays with its first one, so that must be the one which has its topic.
  if (!classic::NamesShards(call.request.language, call.request.version) && clients_.ShardsOf(*call.session).empty() &&
      leaders_.NamesOfHolders(std::string(call.fields().Text(call.fields().Has("b") ? "b" : "topic"))).empty())
    return false;
  const size_t known = directory_.Shards({}).size();
  return known > 0 && known >= directory_.CountShards();
}

void ClassicShards::PassEnd(classic::Call call, classic::Reply reply) {
  const std::string shard(registry::ShardInName(ShardNamedIn(call.request)));
  // One that names none of several shards would only hold up others.
  if (shard.empty() && directory_.Shards({}).size() > 1) return PassOnce(std::move(call), std::move(reply));
  const bool is_known = shard.empty() || Knows(*call.session, shard);
  ends_->End({.shard = shard, .is_known = is_known}, std::move(call), std::move(reply));
}

bool ClassicShards::Knows(const classic::Session& session, const std::string& shard) {
  return absl::c_linear_search(clients_.ShardsOf(session), shard) || !directory_.Shards({shard}).empty();
}

void ClassicShards::PassOnce(classic::Call call, classic::Reply reply) {
  const Reach reach = ReachOf(call.request.code);
  if (reach == Reach::kNamed) {
    std::string named = ShardNamedIn(call.request);
    if (std::string home = named.empty() ? "" : HomeOfSend(call.request); !home.empty()) named = std::move(home);
    // A client may still have a route from the time when this registry gave direct ones.
    if (!named.empty())
      return PassToNamed(std::string(registry::ShardInName(named)), std::move(call), std::move(reply));
  }
  Names all;
  for (registry::ShardPlace& place : directory_.Shards({})) all.push_back(std::move(place.name));
  if (all.empty())
    return std::move(reply)(classic::ErrorAnswer(errors::HaNotAvailable("this registry knows no broker yet")));
  const bool names_shards = classic::NamesShards(call.request.language, call.request.version);
  if (all.size() == 1 && (names_shards || directory_.CountShards() == 1))
    return clients_.Pass(all.front(), std::move(call), std::move(reply));
  if (reach == Reach::kNamed || !names_shards) return PassUnnamed(all, std::move(call), std::move(reply));
  if (reach == Reach::kAll) return PassToAll(all, call, std::move(reply));
  if (reach == Reach::kFinder) return PassToFinder(HoldersFor(call, all), call, std::move(reply));
  if (reach == Reach::kAny) {
    const std::vector<ShardsClient::Leader> led = leaders_.All();
    return clients_.Pass(led.empty() ? all.front() : led.front().shard, std::move(call), std::move(reply));
  }
  const Names shards = reach == Reach::kInTurn ? all : HoldersFor(call, all);
  if (call.request.code == classic::kConsumeMessageDirectly && shards.size() > 1)
    return std::move(reply)(classic::ErrorAnswer(errors::BadRequest(
        "the topic is on several shards, and the message's id names none: use fulmarctl dlq retry")));
  const size_t turn = reach == Reach::kHolder ? 0 : TakeTurn(call, shards.size());
  clients_.Pass(shards[turn], std::move(call), std::move(reply));
}

// Message groups change their shard at one moment, but each producer gets the new route at another.
std::string ClassicShards::HomeOfSend(const classic::Frame& request) {
  const bool is_first_form = request.code == classic::kSendMessage;
  const bool is_send =
      is_first_form || request.code == classic::kSendMessageV2 || request.code == classic::kSendBatchMessage;
  if (!is_send || directory_.CountShards() < 2) return "";
  std::string home = leaders_.HomeOfMoved(std::string(request.fields.Text(is_first_form ? "topic" : "b")));
  if (home.empty()) return "";
  // The end of a transaction goes to the shard that the producer has named.
  const absl::StatusOr<classic::SendHeader> header = classic::ParseSendHeader(request);
  return header.ok() && !classic::IsHalf(classic::ParseProperties(header->properties)) ? home : "";
}

void ClassicShards::PassToNamed(const std::string& shard, classic::Call call, classic::Reply reply) {
  if (Knows(*call.session, shard)) return clients_.Pass(shard, std::move(call), std::move(reply));
  std::move(reply)(classic::ErrorAnswer(
      errors::HaNotAvailable(absl::StrCat("this registry knows no shard '", shard.substr(0, 255), "'"))));
}

// A client that names no shards was sent here while there was only one, and means that until it asks for new routes.
void ClassicShards::PassUnnamed(const Names& all, classic::Call call, classic::Reply reply) {
  const std::vector<std::string_view> used = clients_.ShardsOf(*call.session);
  if (!used.empty() && !classic::NamesShards(call.request.language, call.request.version))
    return clients_.Pass(std::string(used.front()), std::move(call), std::move(reply));
  std::move(reply)(classic::ErrorAnswer(errors::HaNotAvailable(
      absl::StrCat("the request does not say which of the ", std::max(all.size(), directory_.CountShards()),
                   " shards it is for: name one in the field 'bname', or ask for a new route"))));
}

// The first success is the answer, so that a shard without a leader does not make the client's call late.
void ClassicShards::PassToAll(const Names& shards, const classic::Call& call, classic::Reply reply) {
  const auto asked = std::make_shared<Asked>(Asked{.unanswered = shards.size(), .reply = std::move(reply)});
  for (const std::string& shard : shards) {
    clients_.Pass(shard, call, [asked](classic::Answer answer) {
      const bool is_last = --asked->unanswered == 0;
      if (asked->reply != nullptr && (is_last || answer.code == classic::kSuccess))
        std::exchange(asked->reply, nullptr)(std::move(answer));
    });
  }
}

// Each shard counts positions by itself, so several may have a message there.
void ClassicShards::PassToFinder(const Names& shards, const classic::Call& call, classic::Reply reply) {
  const auto asked = std::make_shared<Asked>(Asked{.unanswered = shards.size(), .reply = std::move(reply)});
  for (const std::string& shard : shards) {
    clients_.Pass(shard, call, [asked](classic::Answer answer) {
      std::optional<classic::Answer>& found = asked->found;
      if (!found.has_value() || found->code == classic::kQueryNotFound) {
        found = std::move(answer);
      } else if (found->code == classic::kSuccess && answer.code == classic::kSuccess) {
        found = classic::ErrorAnswer(
            errors::BadRequest("several shards have a message at this position: ask for its unique key instead"));
      } else if (answer.code != classic::kQueryNotFound && answer.code != classic::kSuccess) {
        found = std::move(answer);
      }
      if (--asked->unanswered == 0) std::move(asked->reply)(*std::move(found));
    });
  }
}

size_t ClassicShards::TakeTurn(const classic::Call& call, size_t shards) {
  const auto [found, is_new] = turns_.try_emplace(call.session.get());
  auto& open = found->second;
  if (open.size() >= kMaxOpenQuestions) open.clear();
  const classic::Fields& fields = call.fields();
  const size_t question =
      absl::HashOf(call.request.code, fields.Text("topic"), fields.Text("consumerGroup"), fields.Text("group"),
                   fields.Text("key"), fields.Text("statsName"), fields.Text("statsKey"));
  const size_t turn = open[question]++ % shards;
  if (turn + 1 == shards) open.erase(question);
  if (is_new) call.session->OnEnd([this, session = call.session.get()] { turns_.erase(session); });
  return turn;
}

ClassicShards::Names ClassicShards::HoldersFor(const classic::Call& call, const Names& all) {
  // The key of a statistic is TOPIC or TOPIC@GROUP.
  const std::string_view key = call.fields().Text(call.fields().Has("statsKey") ? "statsKey" : "topic");
  Names holders = leaders_.NamesOfHolders(std::string(key.substr(0, key.find('@'))));
  std::erase_if(holders, [&all](const std::string& shard) { return !absl::c_linear_search(all, shard); });
  return holders.empty() ? all : holders;
}

}  // namespace fulmar::gateway
