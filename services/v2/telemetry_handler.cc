#include "services/v2/telemetry_handler.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/btree_set.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/v2/call_info_convert.h"
#include "services/v2/client_traits.h"

namespace fulmar::v2edge {
namespace {

// More settings or commands than that waiting for a client that does not read: the stream is ended.
constexpr size_t kMaxQueued = 64;
constexpr absl::Duration kLogPeriod = absl::Seconds(10);
// Between the repetitions of a stream's first settings for a client that may have overlooked them. Nothing tells when it has all of its routes:
// mostly after milliseconds, after three seconds if a topic is missing, later if its calls time out.
constexpr absl::Duration kRepeatAfter[] = {absl::Milliseconds(250), absl::Seconds(1), absl::Seconds(3), absl::Seconds(10), absl::Seconds(30)};

grpc::Status ToGrpc(const absl::Status& status) {
  // A settings error must be a failed stream for Java and Go, and a command with a status for Node: they get both.
  if (absl::IsUnauthenticated(status)) return {grpc::StatusCode::UNAUTHENTICATED, std::string(status.message())};
  const bool clients_fault = V2CodeOf(status) / 10'000 == 4;
  return {clients_fault ? grpc::StatusCode::INVALID_ARGUMENT : grpc::StatusCode::UNAVAILABLE, std::string(status.message())};
}

grpc::Status Stopping() { return {grpc::StatusCode::UNAVAILABLE, "the server is stopping"}; }

}  // namespace

// One stream. Commands and the end come from any thread, reactions on its loop, so the little that they share has a mutex.
class TelemetryHandler::Stream final : public common::ServerStream<pb::TelemetryCommand, pb::TelemetryCommand>,
                                       public std::enable_shared_from_this<Stream> {
 public:
  Stream(TelemetryHandler& owner, common::ServerCall& call)
      : ServerStream(call),
        owner_(owner),
        client_id_(CallInfoOf(call.context()).client_id),
        nonce_(CallInfoOf(call.context()).nonce),
        is_of_our_library_(call.context().Header("x-mq-client-version").starts_with("fulmar-")),
        may_overlook_(TraitsOf(CallInfoOf(call.context()).language).overlooks_early_settings) {}

  void Begin() {
    self_ = shared_from_this();
    StartSendInitialMetadata();  // at once: Rust waits for the headers before it does anything else
    if (client_id_.empty()) return Reject(errors::ClientIdRequired("the header x-mq-client-id is missing"));
    opened_ = true;
    owner_.host_.StreamOpened(info());
    owner_.Add(self_);
    ReadNext();
  }

  void Write(pb::TelemetryCommand command, Taken taken = [](bool) {}) {
    bool too_many = false, ending = false;
    {
      absl::MutexLock lock(&mutex_);
      ending = ending_.has_value();
      too_many = !ending && queue_.size() >= kMaxQueued;
      if (!ending && !too_many) queue_.push_back({std::move(command), std::move(taken)});
    }
    if (ending || too_many) std::move(taken)(false);
    if (too_many) End({grpc::StatusCode::RESOURCE_EXHAUSTED, "the client does not read its telemetry stream"});
    else if (!ending) Pump();
  }

  // Writes what waits, then ends the stream. Of several ends the first one counts.
  void End(grpc::Status status) {
    {
      absl::MutexLock lock(&mutex_);
      if (!ending_.has_value()) ending_ = std::move(status);
    }
    Pump();
  }

  void Disconnect() {
    if (context().Header(kConnectionHeader).empty()) return call().Disconnect();
    End({grpc::StatusCode::ABORTED, "an operator has disconnected the client"});
  }

  OpenStream Describe() {
    absl::MutexLock lock(&mutex_);
    return {info(), role_, produced_, is_of_our_library_,
            [self = shared_from_this()](pb::TelemetryCommand command, Taken taken) { self->Write(std::move(command), std::move(taken)); }};
  }

  const std::string& client_id() const { return client_id_; }
  uint64_t nonce() const { return nonce_; }
  const pb::Settings& settings() const { return settings_; }
  bool has_left() const { return has_left_; }
  void OnTermination(std::string_view group) { has_left_ = has_left_ || group == group_; }
  CallInfo info() const { return CallInfoOf(context()); }
  // On the loop: whether this is a consumer that has its settings, and of which group.
  bool has_policy() const { return told_.has_value(); }
  const std::string& group() const { return group_; }
  void TellIfNew(const index::GroupDefinition& group) {
    if (told_.has_value() && group.name == group_ && group.retry != told_->retry) Tell(&group);
  }

  // On the loop.
  void TellIfItsOwn(const Channels& lost) {
    if (self_ == nullptr || !(IsLiteConsumer(settings_) || is_of_our_library_) || GroupOf(settings_, info()) != lost.group) return;
    if (!absl::c_linear_search(TopicsOf(settings_, info()), lost.topic)) return;
    // The shard names the rest again after the client's next complete sync.
    if (lost_channels_.size() >= index::kMaxChannelsOfClient) return;
    for (const std::string& name : lost.names) lost_channels_.emplace(lost.topic, name);
    WriteLostChannel();
  }

  void OnReadDone(bool ok) override {
    if (!ok) return End(grpc::Status::OK);  // the client is done or gone
    owner_.host_.ClientSeen(info(), group_);
    if (request_.has_settings()) return OnSettings();
    FULMAR_LOG(kDebug, "telemetry_answer", {{"client", client_id_}, {"command", static_cast<int>(request_.command_case())}, {"code", static_cast<int>(request_.status().code())}});
    ReadNext();
  }

  void OnWriteDone(bool ok) override {
    Taken taken;
    std::deque<Outgoing> lost;
    {
      absl::MutexLock lock(&mutex_);
      writing_ = false;
      taken = std::move(taken_);
      if (!ok) lost.swap(queue_);
    }
    std::move(taken)(ok);
    for (Outgoing& command : lost) std::move(command.taken)(false);
    Pump();
    ReadIfWanted();
    if (ok) WriteLostChannel();
  }

  void OnCancel() override { End(grpc::Status::CANCELLED); }

  void OnDone() override {
    if (repeat_timer_ != 0) loop().Cancel(repeat_timer_);
    if (opened_) {
      owner_.host_.StreamEnded(info());
      owner_.Remove(self_);
    }
    self_.reset();
  }

 private:
  void OnSettings() {
    const absl::Status status =
        CheckSettings(request_.settings(), info(), [this](int32_t type, std::string_view expression) { return owner_.host_.CheckFilter(type, expression); });
    if (!status.ok()) return Reject(status);
    group_ = GroupOf(request_.settings(), info());
    std::vector<std::string> topics = TopicsOf(request_.settings(), info());
    {
      absl::MutexLock lock(&mutex_);
      role_ = group_.empty() ? OpenStream::Role::kProducer : OpenStream::Role::kConsumer;
      produced_ = group_.empty() ? topics : std::vector<std::string>();
    }
    if (group_.empty()) {
      owner_.host_.ProducesTo(info(), std::move(topics));
      return Answer(nullptr);
    }
    owner_.host_.ClientSeen(info(), group_);
    size_t next = 0;
    for (const auto& entry : request_.settings().subscription().subscriptions())
      owner_.host_.FiltersBy(info(), group_, topics[next++], entry.expression().type(), entry.expression().expression());
    owner_.host_.ResolveConsumer(info(), group_, std::move(topics), [self = shared_from_this()](absl::StatusOr<index::GroupDefinition> group) {
      if (group.ok()) self->Answer(&*group);
      else self->Reject(group.status());
    });
  }

  void Answer(const index::GroupDefinition* group) {
    settings_ = std::move(*request_.mutable_settings());
    has_left_ = false;
    Tell(group);
    const int topics = settings_.publishing().topics_size() + settings_.subscription().subscriptions_size();
    if (std::exchange(may_overlook_, false) && topics > 1) RepeatLater(0);
    ReadNext();
  }

  void RepeatLater(size_t repeated) {
    if (self_ == nullptr || repeated == std::size(kRepeatAfter)) return;
    repeat_timer_ = loop().After(kRepeatAfter[repeated], [self = shared_from_this(), repeated] {
      self->repeat_timer_ = 0;
      if (self->IsIdle()) self->WriteSettings();  // else it does not read, and they would pile up
      self->RepeatLater(repeated + 1);
    });
  }

  void Tell(const index::GroupDefinition* group) {
    told_.reset();
    if (group != nullptr) told_ = *group;
    WriteSettings();
  }

  void WriteSettings() {
    pb::TelemetryCommand answer;
    SetStatus(absl::OkStatus(), answer.mutable_status());
    *answer.mutable_settings() = AnswerSettings(settings_, told_.has_value() ? &*told_ : nullptr, owner_.options_);
    Write(std::move(answer));
  }

  // A command names one channel, and a client can lose far more at once than the queue holds.
  void WriteLostChannel() {
    if (lost_channels_.empty() || !IsIdle()) return;
    pb::TelemetryCommand command;
    const auto& [topic, channel] = *lost_channels_.begin();
    pb::NotifyUnsubscribeLiteCommand& notice = *command.mutable_notify_unsubscribe_lite_command();
    notice.set_lite_topic(channel);
    constexpr int kTopicField = 1000;  // The official protocol has none, but a consumer of our library can have several lite topics.
    if (is_of_our_library_) notice.GetReflection()->MutableUnknownFields(&notice)->AddLengthDelimited(kTopicField, topic);
    lost_channels_.erase(lost_channels_.begin());
    Write(std::move(command));
  }

  void Reject(const absl::Status& status) {
    FULMAR_LOG_EVERY(kLogPeriod, kWarn, "telemetry_refused", {{"client", client_id_}, {"group", group_}, {"reason", status}});
    owner_.host_.RefusedSettings(info(), group_.empty() ? GroupOf(request_.settings(), info()) : group_, status);
    pb::TelemetryCommand answer;
    SetStatus(status, answer.mutable_status());
    Write(std::move(answer));
    End(ToGrpc(status));
  }

  void ReadNext() {
    wants_read_ = true;
    ReadIfWanted();
  }

  // A client that does not read is not heard either: the answers to its settings, which repeat them, would pile up.
  void ReadIfWanted() {
    if (IsIdle() && std::exchange(wants_read_, false)) StartRead(&request_);
  }

  bool IsIdle() {
    absl::MutexLock lock(&mutex_);
    return !ending_.has_value() && !writing_ && queue_.empty();
  }

  // Goes on with the one thing that may be under way: a write, or at last the end.
  void Pump() {
    std::optional<grpc::Status> finish;
    pb::TelemetryCommand next;
    {
      absl::MutexLock lock(&mutex_);
      if (writing_ || finished_) return;
      if (!queue_.empty()) {
        writing_ = true;
        next = std::move(queue_.front().command);
        taken_ = std::move(queue_.front().taken);
        queue_.pop_front();
      } else if (ending_.has_value()) {
        finished_ = true;
        finish = ending_;
      } else {
        return;
      }
    }
    if (finish.has_value()) Finish(*finish);
    else StartWrite(next);
  }

  TelemetryHandler& owner_;
  const std::string client_id_;
  const uint64_t nonce_;
  const bool is_of_our_library_;
  bool may_overlook_;              // the first answer to its settings, which is still to come
  bool opened_ = false;
  bool wants_read_ = false;        // on the loop
  std::string group_;              // of the last settings; used by one read at a time
  pb::TelemetryCommand request_;   // the same
  bool has_left_ = false;          // since its last settings
  pb::Settings settings_;          // as the client sent them, when they were answered
  std::optional<index::GroupDefinition> told_;  // to a consumer, with its last settings
  absl::btree_set<std::pair<std::string, std::string>> lost_channels_;  // topics and names that it has yet to hear of; on the loop
  common::Executor::TimerId repeat_timer_ = 0;
  std::shared_ptr<Stream> self_;   // until the call is over

  absl::Mutex mutex_;
  struct Outgoing {
    pb::TelemetryCommand command;
    Taken taken;
  };
  OpenStream::Role role_ ABSL_GUARDED_BY(mutex_) = OpenStream::Role::kNotSaid;
  std::vector<std::string> produced_ ABSL_GUARDED_BY(mutex_);
  std::deque<Outgoing> queue_ ABSL_GUARDED_BY(mutex_);
  Taken taken_ ABSL_GUARDED_BY(mutex_);  // of the one that is being written
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool finished_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<grpc::Status> ending_ ABSL_GUARDED_BY(mutex_);
};

TelemetryHandler::TelemetryHandler(SettingsOptions options, TelemetryHost& host) : options_(options), host_(host) {}

TelemetryHandler::~TelemetryHandler() {
  absl::MutexLock lock(&mutex_);
  FULMAR_CHECK(streams_.empty(), "a telemetry stream outlives its server");
}

void TelemetryHandler::Open(common::ServerCall& call) { std::make_shared<Stream>(*this, call)->Begin(); }

void TelemetryHandler::Add(std::shared_ptr<Stream> stream) {
  bool stopping = false;
  {
    absl::MutexLock lock(&mutex_);
    stopping = stopping_;
    of_client_[stream->client_id()].push_back(stream);
    streams_.insert(stream);
  }
  if (stopping) stream->End(Stopping());
}

void TelemetryHandler::Remove(const std::shared_ptr<Stream>& stream) {
  absl::MutexLock lock(&mutex_);
  streams_.erase(stream);
  const auto found = of_client_.find(stream->client_id());
  std::erase(found->second, stream);
  if (found->second.empty()) of_client_.erase(found);
}

void TelemetryHandler::TellNewPolicies() {
  absl::btree_map<std::string, std::vector<std::shared_ptr<Stream>>> consumers;  // by group
  {
    absl::MutexLock lock(&mutex_);
    for (const std::shared_ptr<Stream>& stream : streams_) {
      if (stream->loop().IsCurrent() && stream->has_policy()) consumers[stream->group()].push_back(stream);
    }
  }
  for (auto& [group, streams] : consumers) {
    host_.ResolveGroup(group, index::MayCreate::kNo, [streams = std::move(streams)](const absl::StatusOr<index::GroupDefinition>& definition) {
      if (!definition.ok()) return;  // its clients hear of that with their next call
      for (const std::shared_ptr<Stream>& stream : streams) stream->TellIfNew(*definition);
    });
  }
}

void TelemetryHandler::TellLostChannels(std::string_view client_id, absl::FunctionRef<bool(uint64_t)> is_loser, const Channels& lost) {
  absl::MutexLock lock(&mutex_);
  const auto found = of_client_.find(client_id);
  if (found == of_client_.end()) return;
  for (const std::shared_ptr<Stream>& stream : found->second) {
    if (is_loser(stream->nonce())) stream->loop().Post([stream, lost] { stream->TellIfItsOwn(lost); });
  }
}

std::vector<TelemetryHandler::OpenStream> TelemetryHandler::StreamsOf(std::string_view client_id) const {
  std::vector<std::shared_ptr<Stream>> streams;
  {
    absl::MutexLock lock(&mutex_);
    if (const auto found = of_client_.find(client_id); found != of_client_.end()) streams = found->second;
  }
  std::vector<OpenStream> described;
  for (const std::shared_ptr<Stream>& stream : streams) described.push_back(stream->Describe());
  return described;
}

void TelemetryHandler::ForEachStream(absl::FunctionRef<void(const common::CallContext&, const pb::Settings&)> visit) const {
  absl::MutexLock lock(&mutex_);
  for (const auto& [id, streams] : of_client_) {
    for (const std::shared_ptr<Stream>& stream : streams) {
      if (stream->loop().IsCurrent() && !stream->has_left()) visit(stream->context(), stream->settings());
    }
  }
}

void TelemetryHandler::OnTermination(std::string_view client_id, std::string_view group) {
  absl::MutexLock lock(&mutex_);
  const auto found = of_client_.find(client_id);
  if (found == of_client_.end()) return;
  for (const std::shared_ptr<Stream>& stream : found->second)
    common::RunOrPost(stream->loop(), [stream, group = std::string(group)] { stream->OnTermination(group); });
}

bool TelemetryHandler::Disconnect(std::string_view client_id) {
  std::vector<std::shared_ptr<Stream>> streams;
  {
    absl::MutexLock lock(&mutex_);
    if (const auto found = of_client_.find(client_id); found != of_client_.end()) streams = found->second;
  }
  for (const std::shared_ptr<Stream>& stream : streams) stream->Disconnect();
  return !streams.empty();
}

void TelemetryHandler::Stop() {
  std::vector<std::shared_ptr<Stream>> streams;
  {
    absl::MutexLock lock(&mutex_);
    stopping_ = true;
    streams.assign(streams_.begin(), streams_.end());
  }
  for (const std::shared_ptr<Stream>& stream : streams) stream->End(Stopping());
}

size_t TelemetryHandler::streams() const {
  absl::MutexLock lock(&mutex_);
  return streams_.size();
}

}  // namespace fulmar::v2edge
