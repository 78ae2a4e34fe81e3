#include "services/gateway/classic_client.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/unnamed_client.h"
#include "services/common/base/errors.h"
#include "services/common/grpc/rpc_call.h"
#include "services/gateway/classic_passed.h"
#include "services/gateway/link/shard_call.h"

namespace fulmar::gateway {
namespace {

constexpr absl::Duration kAgain = absl::Milliseconds(100);
constexpr absl::Duration kQuestion = absl::Seconds(30);  // that a shard asks the client
// Of one-way requests, for a shard that does not read them; clients repeat what they say so.
constexpr size_t kMaxOneWayBytes = 4 << 20;
// Of a client that leaves more groups between two heartbeats, a new leader knows nothing until the next one.
constexpr size_t kMaxLeavings = 64;
constexpr size_t kLineBytes = 16 << 10;  // of memory, for the line and its call

bool IsPull(const classic::Frame& request) {
  return request.code == classic::kPullMessage || request.code == classic::kLitePullMessage;
}

// The mirror looks itself what its requests have changed, and KeptEnds repeats the ends of transactions in their
// order. A repeated pop could get messages after its client has stopped waiting.
bool MayRepeat(const classic::Frame& request) {
  return request.code != classic::kStoreCopies && request.code != classic::kEndConsumedCopies &&
         request.code != classic::kEndTransaction && request.code != classic::kPopMessage;
}

// Clients wait only a second for locks. Java's then closes its connection, and so leaves its groups on all shards.
absl::Duration PatienceFor(const classic::Frame& request) {
  return IsAboutLocks(request) ? absl::Milliseconds(600) : ClassicClients::kPatience;
}

// The client asks again at once, with all its time before it.
classic::Answer AskAgain(const classic::Frame& pull) {
  classic::Answer answer{.code = classic::kPullNotFound, .remark = {}, .fields = {}, .body = {}};
  const std::string offset(pull.fields.Text("queueOffset"));
  answer.fields.Add("nextBeginOffset", offset);
  answer.fields.Add("minOffset", "0");
  answer.fields.Add("maxOffset", offset);
  answer.fields.Add("suggestWhichBrokerId", "0");
  return answer;
}

// The shards keep the rest of a heartbeat. The registry needs the id only to name a client that is refused.
void LearnClientId(const classic::Call& call) {
  if (call.request.code != classic::kHeartBeat || !call.session->client_id().starts_with(broker::kUnnamedClient))
    return;
  const absl::StatusOr<classic::Heartbeat> said = classic::ParseHeartbeat(call.request.body.view());
  if (!said.ok()) return;
  classic::Heartbeat named;
  named.client_id = said->client_id;
  call.session->Take(std::move(named));
}

}  // namespace

// One client's way to one shard.
class ClassicLine final : public std::enable_shared_from_this<ClassicLine> {
 public:
  ClassicLine(ClassicClients& all, std::shared_ptr<classic::Session> session, std::string shard)
      : all_(all), session_(std::move(session)), shard_(std::move(shard)) {}

  const std::string& shard() const { return shard_; }

  size_t kept_bytes() const {
    size_t bytes = kLineBytes;
    for (const classic::Frame& said : announced_) {
      bytes += said.body.size() + said.remark.size();
      for (const auto& [name, value] : said.fields.all()) bytes += name.size() + value.size();
    }
    return bytes;
  }

  // For a shard that is new: the client announces itself again only half a minute later.
  void KnowClientAs(const ClassicLine& other) { announced_ = other.announced_; }

  void Ask(classic::Frame request, classic::Reply reply) {
    if (request.code == classic::kHeartBeat) announced_ = {request};
    if (request.code == classic::kUnregisterClient) NoteLeaving(request);
    if (stream_ == nullptr) Connect();
    if (request.is_one_way) {
      if (stream_ != nullptr && stream_->unsent_bytes() < kMaxOneWayBytes) Write(ToPassed(request));
      return std::move(reply)({});
    }
    request.opaque = ++last_number_;
    const int32_t number = request.opaque;
    waiting_.emplace(number, Waiting{.request = std::move(request), .reply = std::move(reply), .since = Now()});
    if (stream_ != nullptr) Send(waiting_.at(number));
  }

  void OnNewLeader(const ShardsClient::Leader& leader) {
    if (leader.shard != shard_ || (stream_ != nullptr && term_ >= leader.term)) return;
    Disconnect();
    Connect();
  }

  void End() {
    ended_ = true;
    if (timer_ != 0) all_.loop_.Cancel(std::exchange(timer_, 0));
    if (stream_ != nullptr) std::exchange(stream_, nullptr)->Leave();
    for (auto& [number, waiting] : std::exchange(waiting_, {}))
      std::move(waiting.reply)(classic::ErrorAnswer(errors::HaNotAvailable("this registry is stopping")));
  }

 private:
  struct Waiting {
    classic::Frame request;
    classic::Reply reply;
    absl::Duration since;
    bool is_sent = false;   // on the present stream, and not refused
    bool was_sent = false;  // at any time
  };

  absl::Duration Now() const { return all_.clock_.Steady(); }

  // Else the next leader would take it for a member of groups that it has left, and their queues would have no reader.
  void NoteLeaving(const classic::Frame& request) {
    if (announced_.empty() || announced_.size() > kMaxLeavings) return announced_.clear();
    announced_.push_back(request);
    if (HasLeftAllGroups()) announced_.clear();
  }

  // Such a client may keep its connection, but no heartbeat replaces its last one. That would make its groups and
  // subscriptions again at each new leader, even after they were deleted.
  bool HasLeftAllGroups() const {
    const absl::StatusOr<classic::Heartbeat> said = classic::ParseHeartbeat(announced_.front().body.view());
    if (!said.ok()) return false;
    return !said->consumer_groups.empty() && std::ranges::all_of(said->consumer_groups, [this](const auto& group) {
      return std::ranges::any_of(announced_, [&group](const classic::Frame& one) {
        return one.code == classic::kUnregisterClient && one.fields.Text("consumerGroup") == group.name;
      });
    });
  }

  void Connect() {
    if (ended_) return;
    const absl::StatusOr<ShardsClient::Leader> leader = all_.shards_.Find({.shard = shard_});
    if (!leader.ok()) return TryLater();
    term_ = leader->term;
    stream_ = ShardCall::Start(*leader->link, {.service = "fulmar.classic.v1.Lines", .method = "Connect"},
                               [this](ShardCall& from) { shared_from_this()->Read(from); });
    Write(HelloOf(*session_));
    for (classic::Frame said : announced_) {
      said.is_one_way = true;
      Write(ToPassed(said));
    }
    for (auto& [number, waiting] : waiting_) Send(waiting);
  }

  // What was sent may have been lost with the stream.
  void Disconnect() {
    if (stream_ != nullptr) std::exchange(stream_, nullptr)->Leave();
    std::vector<Waiting> ended;
    for (auto each = waiting_.begin(); each != waiting_.end();) {
      if (std::exchange(each->second.is_sent, false) &&
          (IsPull(each->second.request) || !MayRepeat(each->second.request))) {
        ended.push_back(std::move(each->second));
        each = waiting_.erase(each);
      } else {
        ++each;
      }
    }
    for (Waiting& call : ended) {
      std::move(call.reply)(IsPull(call.request) ? AskAgain(call.request)
                                                 : classic::ErrorAnswer(errors::HaNotAvailable(
                                                       absl::StrCat("shard '", shard_, "' has lost its leader"))));
    }
  }

  void Write(const Passed& passed) { stream_->Write(common::ToOutBytes(passed)); }

  void Send(Waiting& waiting) {
    waiting.is_sent = true;
    Passed passed = ToPassed(waiting.request);
    if (std::exchange(waiting.was_sent, true))
      passed.set_first_passed_ms_ago(static_cast<uint64_t>(absl::ToInt64Milliseconds(Now() - waiting.since)));
    Write(passed);
  }

  void TryLater() {
    if (timer_ != 0 || ended_) return;
    timer_ = all_.loop_.After(kAgain, [self = shared_from_this()] {
      self->timer_ = 0;
      self->TryAgain();
    });
  }

  void TryAgain() {
    for (auto each = waiting_.begin(); each != waiting_.end();) {
      if (each->second.is_sent || IsPull(each->second.request) ||
          Now() - each->second.since < PatienceFor(each->second.request)) {
        ++each;
        continue;
      }
      Waiting late = std::move(each->second);
      each = waiting_.erase(each);
      std::move(late.reply)(
          classic::ErrorAnswer(errors::HaNotAvailable(absl::StrCat("shard '", shard_, "' has no leader now"))));
    }
    if (stream_ == nullptr) return Connect();
    for (auto& [number, waiting] : waiting_) {
      if (!waiting.is_sent) Send(waiting);
    }
  }

  // Each frame can end the stream, or the line.
  void Read(ShardCall& from) {
    while (&from == stream_.get() && from.has_message()) Take(from.Next()->view());
    if (&from != stream_.get() || !from.end().has_value()) return;
    if (absl::IsAborted(*from.end())) session_->Disconnect();  // by an operator
    Reconnect();
  }

  void Take(std::string_view bytes) {
    Passed passed;
    if (!passed.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return Reconnect();
    absl::StatusOr<classic::Frame> frame = classic::ParseFrame(common::SharedBytes(std::move(*passed.mutable_frame())));
    if (!frame.ok()) return Reconnect();
    if (!frame->is_answer) return TakeQuestion(*std::move(frame));
    const auto found = waiting_.find(frame->opaque);
    if (found == waiting_.end()) return;
    // It does not lead any more, or stops: the next one will answer.
    const bool may_wait =
        IsPull(found->second.request) || Now() - found->second.since < PatienceFor(found->second.request);
    if (frame->code == classic::kServiceNotAvailable && may_wait && MayRepeat(found->second.request)) {
      found->second.is_sent = false;
      return TryLater();
    }
    Waiting waiting = std::move(found->second);
    waiting_.erase(found);
    std::move(waiting.reply)(ToAnswer(*std::move(frame)));
  }

  void TakeQuestion(classic::Frame question) {
    if (question.is_one_way) return session_->Tell(std::move(question));
    const int32_t number = question.opaque;
    session_->Ask(std::move(question), kQuestion,
                  [self = shared_from_this(), asked_by = stream_, number](absl::StatusOr<classic::Frame> answer) {
                    if (!answer.ok() || self->stream_ != asked_by) return;
                    answer->opaque = number;
                    self->Write(ToPassed(*answer));
                  });
  }

  void Reconnect() {
    Disconnect();
    TryLater();
  }

  ClassicClients& all_;
  const std::shared_ptr<classic::Session> session_;
  const std::string shard_;
  uint64_t term_ = 0;                      // of the leader that has the stream
  std::shared_ptr<ShardCall> stream_;      // null: there is no leader now
  std::vector<classic::Frame> announced_;  // its last heartbeat, and which groups it has left since
  absl::btree_map<int32_t, Waiting> waiting_;
  int32_t last_number_ = 0;
  common::Executor::TimerId timer_ = 0;
  bool ended_ = false;
};

ClassicClients::ClassicClients(ShardsClient& shards, common::Executor& loop, common::Clock& clock)
    : shards_(shards), loop_(loop), clock_(clock) {
  shards_.OnNewLeader([this](const ShardsClient::Leader& leader) {
    std::vector<std::shared_ptr<ClassicLine>> all;
    for (const auto& [session, lines] : lines_) all.insert(all.end(), lines.begin(), lines.end());
    for (const std::shared_ptr<ClassicLine>& line : all) line->OnNewLeader(leader);
  });
}

ClassicClients::~ClassicClients() = default;

std::shared_ptr<ClassicLine> ClassicClients::LineTo(const std::string& shard,
                                                    const std::shared_ptr<classic::Session>& session) {
  const auto [found, is_new] = lines_.try_emplace(session.get());
  std::vector<std::shared_ptr<ClassicLine>>& lines = found->second;
  for (const std::shared_ptr<ClassicLine>& line : lines) {
    if (line->shard() == shard) return line;
  }
  const std::shared_ptr<ClassicLine> line = lines.emplace_back(std::make_shared<ClassicLine>(*this, session, shard));
  if (!is_new) {
    line->KnowClientAs(*lines.front());
  } else {
    session->OnEnd([this, session = session.get()] {
      const auto ended = lines_.extract(session);
      if (ended.empty()) return;
      for (const std::shared_ptr<ClassicLine>& each : ended.mapped()) each->End();
    });
  }
  session->CountKept(line->kept_bytes(), 0);
  return line;
}

void ClassicClients::Pass(const std::string& shard, classic::Call call, classic::Reply reply) {
  if (call.session->has_ended()) return;
  if (stopped_) return std::move(reply)(classic::ErrorAnswer(errors::HaNotAvailable("this registry is stopping")));
  LearnClientId(call);
  const std::shared_ptr<ClassicLine> line = LineTo(shard, call.session);
  const size_t before = line->kept_bytes();
  line->Ask(std::move(call.request), std::move(reply));
  call.session->CountKept(line->kept_bytes(), before);
}

std::vector<std::string_view> ClassicClients::ShardsOf(const classic::Session& session) const {
  std::vector<std::string_view> shards;
  if (const auto found = lines_.find(&session); found != lines_.end()) {
    for (const std::shared_ptr<ClassicLine>& line : found->second) shards.push_back(line->shard());
  }
  return shards;
}

void ClassicClients::Stop() {
  stopped_ = true;
  for (auto& [session, lines] : std::exchange(lines_, {})) {
    for (const std::shared_ptr<ClassicLine>& line : lines) line->End();
  }
}

}  // namespace fulmar::gateway
