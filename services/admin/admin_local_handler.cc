#include "services/admin/admin_local_handler.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "services/admin/admin_convert.h"
#include "services/admin/dead_letter_convert.h"
#include "services/admin/remedy_convert.h"
#include "services/admin/transaction_convert.h"
#include "services/admin/lookup_convert.h"

namespace fulmar::admin {
namespace {

// Whether it is of the group whose progress says which dead letters were handled, in any namespace.
bool IsOfMarks(const broker::StateInGroup& state) {
  const size_t end = state.group.find('%');
  return state.group == RedriveGroup(state.group.substr(0, end == std::string::npos ? 0 : end)).name;
}

// The traces of some messages, one after the other.
struct Traces {
  broker::Shard& shard;
  const std::string shard_name;
  std::vector<broker::FoundMessage> messages;
  index::Done<admin::v1::TraceMessageResponse> done;
  admin::v1::TraceMessageResponse response;
};

void ReadNext(std::shared_ptr<Traces> traces) {
  const auto next = static_cast<size_t>(traces->response.traces_size());
  if (next == traces->messages.size()) return std::move(traces->done)(std::move(traces->response));
  const broker::FoundMessage& message = traces->messages[next];
  traces->shard.TraceMessage(message, [traces, &message](absl::StatusOr<std::vector<broker::TraceEvent>> events) mutable {
    if (!events.ok()) return std::move(traces->done)(events.status());
    admin::v1::MessageTrace& trace = *traces->response.add_traces();
    *trace.mutable_message() = ToProto(traces->shard_name, message, /*body_bytes=*/0);
    for (const broker::TraceEvent& event : *events) *trace.add_events() = ToProto(event);
    traces->shard.StatesOf(message, [traces, &trace, events = *std::move(events)](const absl::StatusOr<std::vector<broker::StateInGroup>>& states) mutable {
      if (!states.ok()) return std::move(traces->done)(states.status());
      for (const broker::StateInGroup& state : *states) {
        if (!IsOfMarks(state)) *trace.add_groups() = ToProto(state, events);
      }
      ReadNext(std::move(traces));
    });
  });
}

// Answers with `found`, once each of its dead letters says whether it still waits.
void AddLetterStates(broker::Shard& shard, admin::v1::FindMessagesResponse found, index::Done<admin::v1::FindMessagesResponse> done) {
  // The last owner answers. Each callback writes only its own letter.
  struct Answer {
    admin::v1::FindMessagesResponse found;
    index::Done<admin::v1::FindMessagesResponse> done;
    ~Answer() { std::move(done)(std::move(found)); }
  };
  const auto answer = std::make_shared<Answer>();
  answer->found = std::move(found);
  answer->done = std::move(done);
  for (admin::v1::StoredMessage& letter : *answer->found.mutable_messages()) {
    if (!letter.message().topic().name().starts_with(index::kDeadLetterPrefix) || letter.stage() != admin::v1::MESSAGE_STAGE_IN_QUEUE) continue;
    broker::FoundMessage place;
    place.topic = letter.message().topic().name();
    place.stage = broker::MessageStage::kInQueue;
    place.queue = letter.message().system_properties().queue_id();
    place.offset = letter.message().system_properties().queue_offset();
    shard.StatesOf(std::move(place), [answer, &letter](const absl::StatusOr<std::vector<broker::StateInGroup>>& states) {
      if (!states.ok()) return;
      const bool is_handled = std::ranges::any_of(
          *states, [](const broker::StateInGroup& state) { return IsOfMarks(state) && state.is == broker::StateInGroup::Is::kDone; });
      letter.set_dead_letter_state(is_handled ? admin::v1::DEAD_LETTER_STATE_HANDLED : admin::v1::DEAD_LETTER_STATE_WAITING);
    });
  }
}

void AddDropped(const broker::DropCounts::OfTopic& dropped, admin::v1::DescribeTopicResponse& response) {
  response.set_dropped(dropped.messages);
  for (const auto& [group, messages] : dropped.groups) {
    auto* const of = response.add_dropped_of_groups();
    of->set_group(group);
    of->set_messages(messages);
  }
}

}  // namespace

void LocalAdminView::DescribeTopic(std::string topic, index::Done<admin::v1::DescribeTopicResponse> done) {
  shard_.DescribeTopic(std::move(topic), [this, done = std::move(done)](absl::StatusOr<broker::TopicState> state) mutable {
    if (!state.ok()) return std::move(done)(state.status());
    admin::v1::DescribeTopicResponse response = ToProto(shard_name_, *state);
    if (dropped_ != nullptr) AddDropped(dropped_->Of(state->definition.name), response);
    std::move(done)(std::move(response));
  });
}

void LocalAdminView::DescribeGroup(std::string group, index::Done<admin::v1::DescribeGroupResponse> done) {
  shard_.DescribeGroup(std::move(group), [name = shard_name_, background = background_, done = std::move(done)](absl::StatusOr<broker::GroupState> state) mutable {
    constexpr size_t kMostQueuesAtOnce = 512;
    if (!state.ok()) return std::move(done)(state.status());
    if (background == nullptr || state->queues.size() <= kMostQueuesAtOnce) return std::move(done)(ToProto(name, *state));
    background->Post([name, state = *std::move(state), done = std::move(done)]() mutable { std::move(done)(ToProto(name, state)); });
  });
}

void LocalAdminView::ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::Done<admin::v1::ResetGroupOffsetResponse> done) {
  absl::StatusOr<broker::ResetOffset> reset = ResetFrom(request);
  if (!reset.ok()) return std::move(done)(reset.status());
  if (!request.at_most().empty()) reset->check = [request, shard = shard_name_](int64_t again, int64_t skipped) { return CheckResetLimits(request, shard, again, skipped); };
  const auto response = std::make_shared<admin::v1::ResetGroupOffsetResponse>();
  reset->on_skipped = [response](int64_t messages) { response->set_skipped(response->skipped() + messages); };
  shard_.ResetGroupOffset(request.group(), request.topic(), *reset, [response, done = std::move(done)](const absl::Status& status) mutable {
    if (!status.ok()) return std::move(done)(status);
    std::move(done)(*response);
  });
}

void LocalAdminView::SettleDeliveries(admin::v1::SettleDeliveriesRequest request, index::Done<admin::v1::SettleDeliveriesResponse> done) {
  broker::SettleDeliveriesCommand command = SettleFrom(request, shard_name_);
  if (std::ssize(command.deliveries) < request.deliveries_size())
    return std::move(done)(absl::InvalidArgumentError(absl::StrCat("this broker has only the deliveries of shard '", shard_name_, "': ask a registry")));
  shard_.SettleDeliveries(std::move(command), [done = std::move(done)](const absl::StatusOr<int32_t>& settled) mutable {
    if (!settled.ok()) return std::move(done)(settled.status());
    admin::v1::SettleDeliveriesResponse response;
    response.set_settled(*settled);
    std::move(done)(std::move(response));
  });
}

void LocalAdminView::DisconnectClient(std::string client_id, index::DoneStatus done) {
  shard_.ForgetClient(client_id, [this, client_id, done = std::move(done)](const absl::StatusOr<bool>& known) mutable {
    if (!known.ok()) return std::move(done)(known.status());
    disconnect_(client_id, [client_id, was_known = *known, done = std::move(done)](const absl::StatusOr<bool>& was_connected) mutable {
      if (was_known || was_connected.value_or(false)) return std::move(done)(absl::OkStatus());
      std::move(done)(absl::NotFoundError(absl::StrCat("no client with the id '", client_id, "' is connected")));
    });
  });
}

void LocalAdminView::ListTransactions(admin::v1::ListTransactionsRequest request, index::Done<admin::v1::ListTransactionsResponse> done) {
  absl::StatusOr<broker::ListTransactionsCommand> command = ListFrom(request);
  if (!command.ok()) return std::move(done)(command.status());
  shard_.ListTransactions(*std::move(command), [done = std::move(done)](absl::StatusOr<broker::TransactionList> list) mutable {
    if (!list.ok()) return std::move(done)(list.status());
    std::move(done)(ToProto(*list));
  });
}

void LocalAdminView::ResolveTransaction(admin::v1::ResolveTransactionRequest request, index::DoneStatus done) {
  const absl::StatusOr<broker::Resolution> resolution = ResolutionFrom(request);
  if (!resolution.ok()) return std::move(done)(resolution.status());
  shard_.ResolveTransaction(request.id(), *resolution, std::move(done));
}

void LocalAdminView::FindMessages(admin::v1::FindMessagesRequest request, std::stop_token caller_gone, index::Done<admin::v1::FindMessagesResponse> done) {
  absl::StatusOr<broker::FindCommand> command = FindFrom(request);
  if (!command.ok()) return std::move(done)(command.status());
  command->caller_gone = std::move(caller_gone);
  Search(std::move(request), *std::move(command), std::move(done));
}

void LocalAdminView::Search(admin::v1::FindMessagesRequest request, broker::FindCommand command, index::Done<admin::v1::FindMessagesResponse> done) {
  const bool by_key = !command.key.empty() && !command.delayed;
  if (by_key) command = WindowOfKey(std::move(command), request.page(), shard_name_);
  auto answer = [&shard = shard_, name = shard_name_, by_key, request = std::move(request), done = std::move(done)](absl::StatusOr<broker::FindOutcome> outcome) mutable {
    if (!outcome.ok()) return std::move(done)(outcome.status());
    admin::v1::FindMessagesResponse found = ToProto(name, *outcome, BodyBytesOf(request));
    AddLetterStates(shard, by_key ? PageOfKey(request, std::move(found)) : std::move(found), std::move(done));
  };
  if (!command.message_id.empty()) return FindByEitherId(std::move(command), std::move(answer));
  shard_.FindMessages(std::move(command), std::move(answer));
}

void LocalAdminView::FindByEitherId(broker::FindCommand command, index::Done<broker::FindOutcome> done) {
  shard_.FindMessages(command, [this, command, done = std::move(done)](absl::StatusOr<broker::FindOutcome> found) mutable {
    if (!found.ok() || !found->messages.empty() || resolve_id_ == nullptr) return std::move(done)(std::move(found));
    resolve_id_(command.topic, command.message_id, [this, command, done = std::move(done)](absl::StatusOr<std::string> id) mutable {
      if (absl::IsNotFound(id.status())) return std::move(done)(absl::StatusOr<broker::FindOutcome>(absl::in_place));
      if (!id.ok()) return std::move(done)(id.status());
      command.message_id = *std::move(id);
      shard_.FindMessages(std::move(command), std::move(done));
    });
  });
}

void LocalAdminView::TraceMessage(admin::v1::TraceMessageRequest request, index::Done<admin::v1::TraceMessageResponse> done) {
  if (request.message_id().empty()) return std::move(done)(absl::InvalidArgumentError("the message id is missing"));
  broker::FindCommand command;
  command.topic = request.topic();
  command.message_id = request.message_id();
  FindByEitherId(std::move(command), [this, done = std::move(done)](absl::StatusOr<broker::FindOutcome> found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    ReadNext(std::make_shared<Traces>(Traces{shard_, shard_name_, std::move(found->messages), std::move(done), {}}));
  });
}

void LocalAdminView::ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) {
  shard_.Status([this, done = std::move(done)](absl::StatusOr<broker::ShardStatus> status) mutable {
    if (!status.ok()) return std::move(done)(status.status());
    admin::v1::GetClusterStatusResponse response;
    admin::v1::ShardStatus* shard = response.add_shards();
    *shard = ToProto(*status);
    shard->set_endpoint(self_.endpoint);
    shard->set_version(self_.version);
    for (admin::v1::ServiceStatus& service : other_services_()) {
      if (service.role() == "broker") service.set_format_version(status->format_version);
      *response.add_services() = std::move(service);
    }
    std::move(done)(std::move(response));
  });
}

}  // namespace fulmar::admin
