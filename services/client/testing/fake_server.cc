#include "services/client/testing/fake_server.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <utility>

namespace fulmar::client::fake {
namespace {

template <class Request>
Request Parsed(const std::string& bytes) {
  Request request;
  (void)request.ParseFromString(bytes);
  return request;
}

// Every answer has its status in the first field.
std::string OnlyStatus(pb::Code code) {
  pb::HeartbeatResponse response;
  response.mutable_status()->set_code(code);
  return response.SerializeAsString();
}

}  // namespace

struct Server::Call {
  enum Step { kAccepting, kReading, kWriting, kOver };

  std::string method() const { return context.method().substr(context.method().rfind('/') + 1); }
  std::string shard() const {
    const auto found = context.client_metadata().find("x-fulmar-shard");
    return found == context.client_metadata().end() ? "" : std::string(found->second.data(), found->second.size());
  }
  std::string request() const {
    grpc::Slice flat;
    (void)bytes.DumpToSingleSlice(&flat);
    return {flat.begin(), flat.end()};
  }

  grpc::GenericServerContext context;
  grpc::GenericServerAsyncReaderWriter stream{&context};
  grpc::ByteBuffer bytes;
  Step step = kAccepting;
  Parts parts;
  size_t written = 0;

  // Of a stream, which reads its next request when all parts are written.
  bool is_stream() const { return method() == "Publish" || method() == "Consume"; }
  pb::Code end = pb::OK;  // CODE_UNSPECIFIED: it stays silent
  api::Subscribe subscribe;
  std::vector<std::string> window;
};

Server::Server(State script) : state_(std::move(script)), service_(std::make_unique<grpc::AsyncGenericService>()) {
  grpc::ServerBuilder builder;
  builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port_);
  builder.RegisterAsyncGenericService(service_.get());
  queue_ = builder.AddCompletionQueue();
  server_ = builder.BuildAndStart();
  Accept();
  thread_ = std::thread([this] { Run(); });
}

Server::~Server() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    // The server's end waits for its calls. Run() drops those with an operation under way.
    std::erase_if(calls_, [](const auto& call) { return call->step == Call::kOver && !call->parts; });
  }
  server_->Shutdown(std::chrono::system_clock::now());
  queue_->Shutdown();
  thread_.join();
}

ConnectionOptions Server::connection() const {
  return {.endpoints = {"127.0.0.1:" + std::to_string(port_)},
          .request_timeout = std::chrono::minutes(1),
          .on_log = [](LogLevel, std::string_view) {}};
}

Server::State Server::state() {
  const std::lock_guard lock(mutex_);
  return state_;
}

void Server::CutStreams() {
  const std::lock_guard lock(mutex_);
  for (const auto& call : calls_)
    if (call->step != Call::kAccepting && call->is_stream()) call->context.TryCancel();
}

bool Server::WaitUntil(const std::function<bool(State&)>& holds) {
  std::unique_lock lock(mutex_);
  return changed_.wait_for(lock, std::chrono::minutes(1), [&] { return holds(state_); });
}

void Server::Run() {
  void* tag = nullptr;
  for (bool ok = false; queue_->Next(&tag, &ok);) {
    const std::lock_guard lock(mutex_);
    Continue(*static_cast<Call*>(tag), ok && !stopping_);
    changed_.notify_all();
  }
}

void Server::Accept() {
  Call& call = *calls_.emplace_back(std::make_unique<Call>());
  service_->RequestCall(&call.context, &call.stream, queue_.get(), queue_.get(), &call);
}

void Server::Continue(Call& call, bool ok) {
  if (!ok && !stopping_ && call.step == Call::kReading) return Finish(call);
  if (!ok || call.step == Call::kOver) {
    std::erase_if(calls_, [&call](const auto& one) { return one.get() == &call; });
    return;
  }
  if (call.step == Call::kAccepting) {
    Accept();
    if (call.is_stream()) ++state_.calls[call.method()];
    call.step = Call::kReading;
    return call.stream.Read(&call.bytes, &call);
  }
  if (call.is_stream() ? !state_.has_streams : state_.is_rocketmq && call.method() == "Check") {
    call.step = Call::kOver;
    call.parts.emplace();
    return call.stream.Finish({grpc::StatusCode::UNIMPLEMENTED, ""}, &call);
  }
  if (std::exchange(call.step, Call::kWriting) == Call::kReading) {
    call.written = 0;
    call.parts = call.is_stream() ? Parts(std::in_place) : Answer(call.method(), call.request(), call.shard());
    if (call.method() == "Publish") Publish(call);
    if (call.method() == "Consume") Consume(call);
  }
  if (call.parts && call.written < call.parts->size()) {
    const grpc::Slice part((*call.parts)[call.written++]);
    return call.stream.Write(grpc::ByteBuffer(&part, 1), &call);
  }
  if ((call.is_stream() && call.end <= pb::OK) || call.method() == "Telemetry") {
    call.step = Call::kReading;
    return call.stream.Read(&call.bytes, &call);
  }
  call.step = Call::kOver;
  if (call.parts) Finish(call);
}

void Server::Finish(Call& call) {
  call.step = Call::kOver;
  call.parts.emplace();
  if (call.end <= pb::OK) return call.stream.Finish(grpc::Status::OK, &call);
  call.context.AddTrailingMetadata("fulmar-v2-code", std::to_string(call.end));
  call.stream.Finish({grpc::StatusCode::UNAVAILABLE, "as scripted"}, &call);
}

pb::Code Server::Scripted(const std::string& method) {
  const std::vector<pb::Code>& scripted = state_.first_answers[method];
  const size_t earlier = state_.calls[method]++;
  return earlier < scripted.size() ? scripted[earlier] : pb::OK;
}

void Server::Publish(Call& call) {
  if (call.end != pb::OK) return;
  const Parts parts = Answer("SendMessage", call.request(), Parsed<api::PublishRequest>(call.request()).shard());
  const auto sent = Parsed<pb::SendMessageResponse>(parts ? parts->front() : "");
  call.end = sent.status().code();
  if (call.end != pb::OK) return;
  api::PublishResponse response;
  response.add_runs()->set_first_offset(sent.entries(0).offset());
  response.mutable_runs(0)->set_count(sent.entries_size());
  call.parts->push_back(response.SerializeAsString());
}

void Server::Consume(Call& call) {
  const auto request = Parsed<api::ConsumeRequest>(call.request());
  api::ConsumeResponse response;
  if (request.has_subscribe()) {
    call.subscribe = request.subscribe();
    state_.windows.push_back(call.subscribe.window());
    if ((call.end = Scripted("Subscribe")) != pb::OK) return;
    if (call.subscribe.window() > 0 && state_.breaks-- > 0) call.end = state_.break_with;
    response.mutable_subscribed();
  } else {
    const std::optional<api::Settled> settled = Settle(request.settle());
    if (!settled) return;
    std::erase(call.window, request.settle().handle());
    *response.mutable_settled() = *settled;
  }
  call.parts->push_back(response.SerializeAsString());
  const size_t most = std::min<size_t>(call.subscribe.max_messages(), state_.batch_limit);
  for (auto& left = state_.messages; call.window.size() < call.subscribe.window() && !left.empty();) {
    api::Batch& batch = *response.mutable_batch() = {};
    batch.set_handle(call.window.emplace_back(std::to_string(ids_of_batches_.size())));
    for (auto& ids = ids_of_batches_[batch.handle()]; ids.size() < most && !left.empty(); left.erase(left.begin())) {
      *batch.add_messages() = left.front();
      ids.push_back(left.front().system_properties().message_id());
    }
    call.parts->push_back(response.SerializeAsString());
  }
}

std::optional<api::Settled> Server::Settle(const api::Settle& request) {
  pb::Code code = request.action() == api::Settle::DONE ? Scripted("AckMessage") : pb::OK;
  if (request.action() == api::Settle::KEEP) code = Scripted("Keep");
  if (code == pb::CODE_UNSPECIFIED) return std::nullopt;
  api::Settled settled;
  settled.set_sequence(request.sequence());
  settled.mutable_status()->set_code(code);
  if (code != pb::OK) return settled;
  std::vector<std::string>* const by_action[] = {&state_.acked, &state_.retried, &state_.dead, &state_.kept};
  for (const api::Range& range : request.ranges()) {
    for (uint32_t i = range.first(); i < range.first() + range.count(); ++i) {
      const std::string& id = ids_of_batches_.at(request.handle()).at(i);
      if (!state_.lost.contains(id)) {
        by_action[request.action()]->push_back(id);
        continue;
      }
      settled.mutable_status()->set_code(pb::INVALID_RECEIPT_HANDLE);
      api::Range& refused = *settled.add_refused();
      refused.set_first(i);
      refused.set_count(1);
    }
  }
  return settled;
}

Server::Parts Server::Answer(const std::string& method, const std::string& request, const std::string& shard) {
  if (method == "ReceiveMessage") state_.receives.push_back(Parsed<pb::ReceiveMessageRequest>(request));
  if (const pb::Code code = Scripted(method); code != pb::OK)
    return code == pb::CODE_UNSPECIFIED ? Parts() : std::vector{OnlyStatus(code)};
  if (method == "QueryRoute" || method == "QueryAssignment") return Route(method == "QueryAssignment");
  if (method == "Telemetry") return Settings();
  if (method == "SendMessage") return Send(Parsed<pb::SendMessageRequest>(request), shard);
  if (method == "ReceiveMessage") return Receive(state_.receives.back());
  if (method == "PullMessage") return std::nullopt;
  if (method == "AckMessage") {
    const auto ack = Parsed<pb::AckMessageRequest>(request);
    for (const pb::AckMessageEntry& entry : ack.entries()) state_.acked.push_back(entry.receipt_handle());
  }
  if (method == "ChangeInvisibleDuration")
    state_.retried.push_back(Parsed<pb::ChangeInvisibleDurationRequest>(request).receipt_handle());
  if (method == "ForwardMessageToDeadLetterQueue")
    state_.dead.push_back(Parsed<pb::ForwardMessageToDeadLetterQueueRequest>(request).receipt_handle());
  return std::vector{OnlyStatus(pb::OK)};
}

Server::Parts Server::Route(bool as_assignment) const {
  pb::QueryRouteResponse route;
  pb::QueryAssignmentResponse assignment;
  for (const std::string& shard : state_.shards) {
    pb::MessageQueue& queue = *route.add_message_queues();
    queue.set_permission(pb::READ_WRITE);
    queue.mutable_broker()->set_name(shard);
    pb::Address& address = *queue.mutable_broker()->mutable_endpoints()->add_addresses();
    address.set_host("127.0.0.1");
    address.set_port(port_);
    *assignment.add_assignments()->mutable_message_queue() = queue;
  }
  return std::vector{OnlyStatus(pb::OK) + (as_assignment ? assignment.SerializeAsString() : route.SerializeAsString())};
}

Server::Parts Server::Settings() const {
  pb::TelemetryCommand command;
  command.mutable_settings()->mutable_subscription()->set_fifo(state_.is_rocketmq);
  pb::RetryPolicy& policy = *command.mutable_settings()->mutable_backoff_policy();
  policy.set_max_attempts(3);
  policy.mutable_customized_backoff()->add_next()->set_nanos(1'000'000);
  return std::vector{command.SerializeAsString()};
}

Server::Parts Server::Send(const pb::SendMessageRequest& request, const std::string& shard) {
  Batch& batch = state_.batches.emplace_back(Batch{.shard = shard});
  for (const pb::Message& message : request.messages()) {
    batch.bodies.push_back(message.body());
    batch.ids.push_back(message.system_properties().message_id());
  }
  const pb::Code code = state_.on_send(batch);
  if (code == pb::CODE_UNSPECIFIED) return std::nullopt;
  if (code != pb::OK) return std::vector{OnlyStatus(code)};
  pb::SendMessageResponse response;
  for (const std::string& body : batch.bodies) {
    state_.stored.push_back(body);
    if (state_.is_rocketmq && !response.entries().empty()) continue;
    pb::SendResultEntry& entry = *response.add_entries();
    entry.mutable_status()->set_code(pb::OK);
    entry.set_offset(std::ssize(state_.stored) - 1);
  }
  return std::vector{OnlyStatus(pb::OK) + response.SerializeAsString()};
}

Server::Parts Server::Receive(const pb::ReceiveMessageRequest& request) {
  const bool waits = request.long_polling_timeout().seconds() > 0 || request.long_polling_timeout().nanos() > 0;
  if (state_.messages.empty() && waits) return std::nullopt;
  std::vector parts{OnlyStatus(pb::OK)};
  for (int i = 0; i < request.batch_size() && !state_.messages.empty(); ++i) {
    pb::ReceiveMessageResponse part;
    *part.mutable_message() = state_.messages.front();
    state_.messages.erase(state_.messages.begin());
    parts.push_back(part.SerializeAsString());
  }
  return parts;
}

std::vector<pb::Message> Numbered(int count, const std::string& message_group) {
  std::vector<pb::Message> messages(count);
  for (int i = 0; i < count; ++i) {
    messages[i].set_body(std::to_string(i));
    pb::SystemProperties& system = *messages[i].mutable_system_properties();
    system.set_message_id(std::to_string(i));
    system.set_receipt_handle(std::to_string(i));
    system.set_message_group(message_group);
  }
  return messages;
}

}  // namespace fulmar::client::fake
