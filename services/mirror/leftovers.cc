#include "services/mirror/leftovers.h"

#include <algorithm>
#include <set>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/classic/wire/delay_levels.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"
#include "services/mirror/loose_json.h"
#include "services/mirror/rocketmq_source.h"

namespace fulmar::mirror {
namespace {

// Requests that Fulmar's own brokers need not know.
constexpr classic::RequestCode kAskDelayOffsets{45}, kAskTimerMetrics{61};
constexpr std::string_view kRevivePrefix = "rmq_sys_REVIVE_LOG_";
constexpr int64_t kMostScanned = 1024;  // records of one queue; beyond that, counts are rougher but never 0

int64_t ToNumber(std::string_view text, int64_t otherwise = 0) {
  int64_t number = 0;
  return absl::SimpleAtoi(text, &number) ? number : otherwise;
}

// A POP delivery leaves a record with the tag "ck", and each acknowledgement one that names it. They wait in the timers
// for the invisible time, and are then settled in the revive topic.
class PopRecords {
 public:
  // Returns whether it is a delivery.
  bool Add(const classic::StoredMessage& record) {
    const nlohmann::json body = ParseLooseJson(record.body, "").value_or(nlohmann::json::object());
    const int64_t start = NumberIn(body, "so");
    const std::string delivery = absl::StrCat(TextIn(body, "t"), "@", TextIn(body, "c"), "@", NumberIn(body, "q"), "@",
                                              start, "@", NumberIn(body, "pt"));
    const auto number = [](const nlohmann::json& value) {
      return value.is_number_integer() ? value.get<uint64_t>() : 0;
    };
    if (classic::FindProperty(classic::ParseProperties(record.properties), classic::property::kTags) != "ck") {
      if (ListIn(body, "aol").empty()) acknowledged_.emplace(delivery, NumberIn(body, "ao"));
      for (const nlohmann::json& offset : ListIn(body, "aol")) acknowledged_.emplace(delivery, number(offset));
      return false;
    }
    const nlohmann::json& steps = ListIn(body, "d");
    for (size_t i = 0; static_cast<int64_t>(i) < std::min<int64_t>(NumberIn(body, "n"), 32); ++i) {
      if ((NumberIn(body, "bm") >> i & 1) == 0)
        delivered_.emplace(delivery, static_cast<uint64_t>(start) + (i < steps.size() ? number(steps[i]) : i));
    }
    return true;
  }

  int64_t held() const {
    return std::count_if(delivered_.begin(), delivered_.end(),
                         [this](const auto& one) { return !acknowledged_.contains(one); });
  }

 private:
  std::set<std::pair<std::string, uint64_t>> delivered_, acknowledged_;
};

struct LeftoverCount {
  RocketMqSource& source;
  const std::string& broker;
  const BrokerContents& contents;
  const BrokerFacts& facts;
  const Plan& plan;
  int64_t now_ms;
  Leftovers& sum;
  PopRecords pops = {};

  void Add(const char* kind, int64_t count) {
    if (count > 0) sum[kind] += count;
  }

  // -1: none.
  int64_t PositionOf(const std::string& group, const SourceQueue& queue) const {
    const auto positions = contents.positions.find(group);
    return positions != contents.positions.end() && positions->second.contains(queue) ? positions->second.at(queue)
                                                                                      : -1;
  }

  // Visits the newest messages from `offset` on. Returns how many older ones it has left out.
  absl::StatusOr<int64_t> Scan(const SourceQueue& queue, int64_t offset,
                               absl::FunctionRef<void(const classic::StoredMessage&)> visit) {
    FULMAR_ASSIGN_OR_RETURN(const Source::Range range, source.RangeFrom(queue, offset));
    if (!contents.topics.contains(queue.topic)) return range.size();  // nobody can pull it
    const int64_t left_out = std::max<int64_t>(range.size() - kMostScanned, 0);
    for (offset = range.first + left_out; offset < range.end;) {
      FULMAR_ASSIGN_OR_RETURN(const Source::Pulled pulled, source.Pull(queue, offset));
      for (std::string_view bytes = pulled.messages; !bytes.empty();) {
        FULMAR_ASSIGN_OR_RETURN(const classic::StoredMessage message, classic::TakeStoredMessage(bytes));
        visit(message);
      }
      if (pulled.next <= offset) return left_out + range.end - offset;
      offset = pulled.next;
    }
    return left_out;
  }

  absl::Status Rest(const char* kind, const SourceQueue& queue, int64_t offset) {
    FULMAR_ASSIGN_OR_RETURN(const Source::Range range, source.RangeFrom(queue, offset));
    Add(kind, range.size());
    return absl::OkStatus();
  }

  absl::Status Delayed(int64_t levels) {
    FULMAR_ASSIGN_OR_RETURN(const nlohmann::json offsets, source.Ask(broker, {kAskDelayOffsets}));
    for (int32_t level = 1; level <= levels; ++level)
      FULMAR_RETURN_IF_ERROR(Rest("delayed", {"SCHEDULE_TOPIC_XXXX", broker, level - 1},
                                  NumberIn(ObjectIn(offsets, "offsetTable"), absl::StrCat(level).c_str())));
    return absl::OkStatus();
  }

  // The counts by topic can be wrong after a crash, so they only divide the wheel's own count.
  absl::Status Timers() {
    FULMAR_ASSIGN_OR_RETURN(const nlohmann::json info, source.Ask(broker, {classic::kGetBrokerRuntimeInfo}));
    int64_t waiting = 0, of_pops = 0;
    for (const char* name : {"timerCongestNum", "timerOffsetBehind"})
      waiting += std::max<int64_t>(ToNumber(TextIn(ObjectIn(info, "table"), name)), 0);
    if (waiting == 0) return absl::OkStatus();
    FULMAR_ASSIGN_OR_RETURN(const nlohmann::json metrics, source.Ask(broker, {kAskTimerMetrics}));
    for (const auto& topic : ObjectIn(metrics, "timingCount").items()) {
      if (topic.key().starts_with(kRevivePrefix))
        of_pops = std::clamp<int64_t>(NumberIn(topic.value(), "count"), 0, waiting);
    }
    Add("timers", waiting - of_pops);
    Add("popRecords", of_pops);
    if (of_pops == 0) return absl::OkStatus();
    const auto visit = [this](const classic::StoredMessage& record) {
      const std::vector<classic::Property> properties = classic::ParseProperties(record.properties);
      if (FindProperty(properties, "REAL_TOPIC").starts_with(kRevivePrefix) &&
          ToNumber(FindProperty(properties, classic::property::kTimerOutMs)) > now_ms)
        pops.Add(record);
    };
    return Scan({"rmq_sys_wheel_timer", broker, 0}, 0, visit).status();
  }

  // The position is that of the last delivery that was settled. Its acknowledgements stay after it.
  absl::Status Revived() {
    for (const auto& [topic, settings] : contents.topics) {
      for (int32_t id = 0; topic.starts_with(kRevivePrefix) && id < settings.readable; ++id) {
        const SourceQueue queue{topic, broker, id};
        int64_t deliveries = 0;
        FULMAR_ASSIGN_OR_RETURN(const int64_t unseen,
                                Scan(queue, PositionOf("CID_RMQ_SYS_REVIVE_GROUP", queue) + 1,
                                     [&](const classic::StoredMessage& record) { deliveries += pops.Add(record); }));
        Add("popRecords", deliveries + unseen);
      }
    }
    Add("held", pops.held());
    return absl::OkStatus();
  }

  // A second topic lists the offsets of the half messages that are decided.
  absl::Status Undecided() {
    const SourceQueue halves{"RMQ_SYS_TRANS_HALF_TOPIC", broker, 0},
        decisions{"RMQ_SYS_TRANS_OP_HALF_TOPIC", broker, 0};
    FULMAR_ASSIGN_OR_RETURN(const Source::Range open,
                            source.RangeFrom(halves, PositionOf("CID_RMQ_SYS_TRANS", halves)));
    std::set<int64_t> decided;
    const auto visit = [&](const classic::StoredMessage& decision) {
      for (const std::string_view text : absl::StrSplit(decision.body, ',')) {
        if (const int64_t offset = ToNumber(text, -1); offset >= open.first && offset < open.end)
          decided.insert(offset);
      }
    };
    if (open.size() > 0)
      FULMAR_RETURN_IF_ERROR(Scan(decisions, PositionOf("CID_RMQ_SYS_TRANS", decisions), visit).status());
    Add("undecided", open.size() - std::ssize(decided));
    return Rest("givenUp", {"TRANS_CHECK_MAX_TIME_TOPIC", broker, 0}, 0);
  }

  // In the order in which messages move on, so that none slips through between two requests.
  absl::Status All() {
    Add("producerGroups", std::ssize(facts.producers));
    Add("consumerGroups", std::ssize(facts.consumers));
    FULMAR_RETURN_IF_ERROR(Undecided());
    for (const char* store : {"popConsumerKVServiceEnable", "timerRocksDBEnable", "transRocksDBEnable"})
      Add("uncounted", IsOn(facts.settings, store));
    const auto levels = classic::DelayLevels::Parse(SettingIn(facts.settings, "messageDelayLevel"));
    // Messages may still wait at a level that was removed.
    FULMAR_RETURN_IF_ERROR(Delayed(std::max(classic::DelayLevels::Default().last(), levels ? levels->last() : 0)));
    if (IsOn(facts.settings, "timerWheelEnable")) FULMAR_RETURN_IF_ERROR(Timers());
    FULMAR_RETURN_IF_ERROR(Revived());
    for (const SourceQueue& queue : plan.not_copied) {
      if (queue.broker == broker) FULMAR_RETURN_IF_ERROR(Rest("notCopied", queue, 0));
    }
    return absl::OkStatus();
  }
};

}  // namespace

absl::Status CountLeftovers(RocketMqSource& source, const std::string& broker, const BrokerContents& contents,
                            const BrokerFacts& facts, const Plan& plan, int64_t now_ms, Leftovers& sum) {
  return LeftoverCount{source, broker, contents, facts, plan, now_ms, sum}.All();
}

}  // namespace fulmar::mirror
