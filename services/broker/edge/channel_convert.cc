#include "services/broker/edge/channel_convert.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/edge/call_names_convert.h"
#include "services/broker/edge/client_of.h"
#include "services/v2/client_traits.h"
#include "services/v2/settings_convert.h"

namespace fulmar::broker {

namespace pb = ::apache::rocketmq::v2;

namespace {

absl::StatusOr<SubscribeChannelsCommand::Action> ToChannelAction(pb::LiteSubscriptionAction action) {
  using Action = SubscribeChannelsCommand::Action;
  if (action == pb::PARTIAL_ADD) return Action::kAdd;
  if (action == pb::PARTIAL_REMOVE) return Action::kRemove;
  if (action == pb::COMPLETE_ADD) return Action::kReplace;
  if (action == pb::COMPLETE_REMOVE) return Action::kRemoveAll;
  return errors::BadRequest(absl::StrCat("the action ", static_cast<int>(action), " is unknown"));
}

absl::StatusOr<ChannelStart> ToChannelStart(const pb::OffsetOption& option) {
  using At = ChannelStart::At;
  if (option.has_offset()) return ChannelStart{.at = At::kOffset, .number = option.offset()};
  if (option.has_tail_n()) return ChannelStart{.at = At::kTail, .number = option.tail_n()};
  if (option.has_timestamp()) return ChannelStart{.at = At::kTime, .number = option.timestamp()};
  if (option.policy() == pb::OffsetOption::LAST) return ChannelStart{.at = At::kPosition};
  if (option.policy() == pb::OffsetOption::MIN) return ChannelStart{.at = At::kFirst};
  if (option.policy() == pb::OffsetOption::MAX) return ChannelStart{.at = At::kEnd};
  return errors::BadRequest(absl::StrCat("the offset policy ", static_cast<int>(option.policy()), " is unknown"));
}

bool IsOneCharacter(const std::string& utf8) {
  const auto begins_character = [](unsigned char byte) { return (byte & 0xC0U) != 0x80U; };
  return std::count_if(utf8.begin(), utf8.end(), begins_character) == 1;
}

std::vector<std::string> ChannelsMeantBy(const pb::SyncLiteSubscriptionRequest& request, const v2edge::CallInfo& call) {
  const auto& names = request.lite_topic_set();
  const bool is_spelled = v2edge::TraitsOf(call.language).spells_new_channel && request.action() == pb::PARTIAL_ADD &&
                          names.size() > 1 && std::all_of(names.begin(), names.end(), IsOneCharacter);
  if (is_spelled) return {absl::StrJoin(names, "")};
  return {names.begin(), names.end()};
}

}  // namespace

absl::StatusOr<SubscribeChannelsCommand> ToSubscribeCommand(const pb::SyncLiteSubscriptionRequest& request,
                                                            const v2edge::CallInfo& call) {
  SubscribeChannelsCommand command;
  command.client = ClientOf(call);
  command.topic = WholeName(request.topic(), call);
  command.group = WholeName(request.group(), call);
  FULMAR_RETURN_IF_ERROR(CheckConsumer(call, command.topic, command.group));
  FULMAR_ASSIGN_OR_RETURN(command.action, ToChannelAction(request.action()));
  FULMAR_ASSIGN_OR_RETURN(command.start, ToChannelStart(request.offset_option()));
  command.channels = ChannelsMeantBy(request, call);
  return command;
}

bool ReportsOneFailure(const pb::ForwardMessageToDeadLetterQueueRequest& request) {
  return !request.lite_topic().empty() && request.max_delivery_attempts() == v2edge::kAttemptsOfLiteConsumer;
}

ChangeInvisibleCommand ToFailedAttempt(DeadLetterCommand forward) {
  return {.client = std::move(forward.client),
          .topic = std::move(forward.topic),
          .group = std::move(forward.group),
          .receipt_handle = std::move(forward.receipt_handle),
          .message_id = std::move(forward.message_id),
          .has_failed = true};
}

absl::Status AnswerToFailure(const absl::Status& status) {
  return V2CodeOf(status) == pb::INVALID_RECEIPT_HANDLE ? absl::OkStatus() : status;
}

}  // namespace fulmar::broker
