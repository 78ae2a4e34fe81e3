// A Publish stream: each batch goes on to one shard as it came, and the responses go back in the order of the batches.
#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "fulmar/stream/v1/stream.pb.h"
#include "services/broker/edge/call_names_convert.h"
#include "services/broker/state/message_record.h"
#include "services/broker/stream/stream_wire.h"
#include "services/common/base/errors.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/gateway/call_target.h"
#include "services/gateway/stream/gateway_session.h"
#include "services/index/dedup_shard.h"

namespace fulmar::gateway {
namespace {

constexpr size_t kMostPassedBatches = 1024;

// Only topics of early versions have message groups on several shards.
bool HasOneHome(const index::TopicDefinition& topic, std::string_view request, std::string_view first_group) {
  if (topic.shards.size() < 2 || !index::HasMessageGroups(topic.type)) return true;
  const auto home_of = [&topic](std::string_view group) {
    return index::HomeOf(topic, broker::MessageGroupHash(group) >> 32);
  };
  const std::string home = home_of(first_group);
  for (wire::Reader in(request); in.Next();) {
    if (in.field() == 1 && in.Is(wire::WireType::kBytes) && home_of(FieldAt(in.bytes(), {3, 17})) != home) return false;
  }
  return true;
}

// HaNotAvailable would tell the client that nothing is stored, so that they could repeat it at another shard.
absl::Status WithUnknownOutcome(const absl::Status& failure) {
  return absl::IsUnavailable(failure) ? errors::SlavePersistenceTimeout(failure.message()) : failure;
}

class PassedPublish final : public GatewaySession {
 public:
  using GatewaySession::GatewaySession;

  // What the shards have is answered first, so that the client need not repeat it.
  void Stop(const absl::Status& why) override {
    Refuse(why);
    GoOn();
  }

 private:
  struct Waiting {
    common::SharedBytes request;
    broker::PublishHead head;
    absl::Duration until;
    std::optional<ShardsClient::Leader> connects_to = std::nullopt;
  };
  struct Passed {
    Leg* leg = nullptr;
    size_t bytes = 0;
  };

  bool HasRoomForRequest() const override {
    return !waiting_.has_value() && passed_.size() < kMostPassedBatches && HasRoomForBytes();
  }

  void Take(std::string_view /*request*/) override {
    if (refusal_.ok()) refusal_ = Accept(OwnRequest());
  }

  absl::Status Accept(common::SharedBytes request) {
    const bool is_first = topic_name_.empty();
    FULMAR_ASSIGN_OR_RETURN(const broker::PublishHead head, broker::ReadPublishHead(request.view(), topic_name_));
    if (is_first) {
      const std::string topic = v2edge::WholeName(call_.name_space, topic_name_);
      FULMAR_RETURN_IF_ERROR(broker::CheckProducer(call_, topic));
      FindTopic(topic);
    }
    FULMAR_RETURN_IF_ERROR(Charge(request.size()));
    waiting_ = {.request = std::move(request), .head = head, .until = gateway_.clock.Steady() + kLeaderPatience};
    return absl::OkStatus();
  }

  void Refuse(const absl::Status& why) {
    refusal_.Update(why);
    waiting_.reset();
  }

  void Advance() override {
    for (; !passed_.empty(); passed_.pop_front()) {
      Leg& leg = *passed_.front().leg;
      const std::optional<common::SharedBytes> response = leg.Next();
      if (!response.has_value() && leg.end().has_value()) return End(WithUnknownOutcome(FailureOf(leg)));
      if (!response.has_value()) break;
      Discharge(passed_.front().bytes);
      Answer(std::string(response->view()));
    }
    for (const auto& [shard, leg] : legs_) {
      if (leg.is_disconnected()) Refuse(*leg.end());
    }
    // Otherwise, the client need not hear of a leg that has ended with nothing under way.
    if (passed_.empty()) std::erase_if(legs_, [](const auto& entry) { return entry.second.end().has_value(); });
    if (waiting_.has_value() && topic_.has_value()) {
      const uint64_t sequence = waiting_->head.sequence;
      if (const absl::Status status = TryToPass(); !status.ok()) Refuse(broker::ErrorOfBatch(sequence, status));
    }
    if (passed_.empty() && !waiting_.has_value() && (requests_ended() || !refusal_.ok())) End(refusal_);
  }

  // OK also when the batch goes on waiting.
  absl::Status TryToPass() {
    if (std::any_of(legs_.begin(), legs_.end(), [](const auto& entry) { return entry.second.end().has_value(); }))
      return absl::OkStatus();
    if (waiting_->connects_to.has_value() && IsWorthWaitingFor(*waiting_->connects_to)) return PassIfConnected();
    waiting_->connects_to.reset();
    const std::string_view request = waiting_->request.view();
    const std::string group(FieldAt(request, {1, 3, 17}));  // of the first message
    if (!group.empty() && !HasOneHome(*topic_, request, group)) {
      return errors::BadRequest(
          absl::StrCat("topic '", topic_->name,
                       "' keeps these message groups on different shards; send each in a batch of its own"));
    }
    const bool may_choose = group.empty() && index::DedupShardOf(*topic_).empty();
    if (group.empty() && !may_choose) FULMAR_RETURN_IF_ERROR(CheckShardExists(waiting_->head.shard));
    const std::string chosen(may_choose ? waiting_->head.shard : "");
    const absl::StatusOr<ShardsClient::Leader> leader = gateway_.shards.Find(
        {.shard = chosen, .topic = topic_->name, .message_group = group, .is_send = true}, {}, Lane::kBatches);
    if (!leader.ok()) {
      FULMAR_RETURN_IF_ERROR(CheckShardExists(chosen));
      if (!chosen.empty() && CanChooseAgain()) return leader.status();
      LookSoon();
      return gateway_.clock.Steady() < waiting_->until ? absl::OkStatus() : leader.status();
    }
    if (!group.empty() && leader->shard != home_) {
      // The old home of a topic that moves may still refuse earlier batches, which this one must not overtake.
      if (!passed_.empty()) return absl::OkStatus();
      home_ = leader->shard;
    }
    // A batch is never sent again. So it stays here until there is a connection, and can still wait for a broker that
    // turns out to be away, or go to another shard.
    if (!legs_.contains(leader->shard) && leader->link->BeginConnecting(OnLoop([](const absl::Status&) {}))) {
      waiting_->connects_to = *leader;
    } else {
      PassTo(*leader);
    }
    return absl::OkStatus();
  }

  bool IsWorthWaitingFor(const ShardsClient::Leader& leader) const {
    const std::optional<registry::BrokerView> present = gateway_.table.LeaderOf(leader.shard);
    return present.has_value() && present->term == leader.term && leader.link->CheckReachable().ok();
  }

  absl::Status PassIfConnected() {
    const ShardsClient::Leader leader = *waiting_->connects_to;
    if (!leader.link->is_connecting()) {
      PassTo(leader);
    } else if (gateway_.clock.Steady() >= waiting_->until) {
      return errors::HaNotAvailable(absl::StrCat(leader.name, " cannot be reached now: there is no connection yet"));
    }
    return absl::OkStatus();
  }

  bool CanChooseAgain() const { return gateway_.shards.ChoicesOf(topic_->name).size() > 1; }

  void PassTo(const ShardsClient::Leader& leader) {
    common::OutBytes request{.head = {}, .body = waiting_->request};
    // The shard would refuse a batch that names another. Of a field that comes twice, the later one counts.
    if (!waiting_->head.shard.empty() && waiting_->head.shard != leader.shard) {
      std::string renamed(request.body.view());
      wire::Writer(renamed).Bytes(stream::v1::PublishRequest::kShardFieldNumber, leader.shard);
      request.body = common::SharedBytes(std::move(renamed));
    }
    if (!legs_.contains(leader.shard)) {
      OpenLeg(leader, "Publish");
      if (waiting_->head.topic.empty())
        wire::Writer(request.head).Bytes(stream::v1::PublishRequest::kTopicFieldNumber, topic_name_);
    }
    Leg& leg = legs_.at(leader.shard);
    passed_.push_back({.leg = &leg, .bytes = waiting_->request.size()});
    leg.Write(std::move(request));
    waiting_.reset();
  }

  std::string topic_name_;  // as the client names it
  std::string home_;        // the shard of the last batch with message groups
  std::optional<Waiting> waiting_;
  std::deque<Passed> passed_;
  absl::Status refusal_;  // why no further batch is taken
};

}  // namespace

std::shared_ptr<GatewaySession> MakePassedPublish(StreamGateway& gateway, broker::StreamLine& line,
                                                  const common::CallContext& context) {
  return std::make_shared<PassedPublish>(gateway, line, context);
}

}  // namespace fulmar::gateway
