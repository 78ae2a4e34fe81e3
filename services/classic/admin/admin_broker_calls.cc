#include "services/classic/admin/admin_broker_calls.h"

#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "services/classic/admin/admin_call.h"

namespace fulmar::classic {
namespace {

using broker::Traffic;
using Counted = uint64_t Traffic::Counts::*;

double RatioOf(uint64_t part, uint64_t whole) {
  return whole == 0 ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}

// The answer to GET_BROKER_RUNTIME_INFO. If one of RocketMQ's names is missing, its exporter shows no figure at all.
class RuntimeTable {
 public:
  void AddProcess(const BrokerFacts& facts, absl::Time began, absl::Time now) {
    Add("brokerVersionDesc", facts.version);
    Add("brokerVersion", kOwnVersion);
    Add("bootTimestamp", absl::ToUnixMillis(began));
    Add("runtime", absl::FormatDuration(absl::Trunc(now - began, absl::Seconds(1))));
    const DiskSpace disk = facts.disk();
    Add("commitLogDirCapacity", absl::StrFormat("Total : %.1f MiB, Free : %.1f MiB.",
                                                RatioOf(disk.total_bytes, 1 << 20), RatioOf(disk.free_bytes, 1 << 20)));
    for (const char* const name : {"commitLogDiskRatio", "consumeQueueDiskRatio"})
      Add(name, RatioOf(disk.total_bytes - disk.free_bytes, disk.total_bytes));
  }

  void AddTraffic(const Traffic::OfShard& traffic) {
    AddRates("putTps", traffic.stored, &Traffic::Counts::messages);
    // Versions of the tools differ in the spelling.
    for (const char* const name : {"getTransferredTps", "getTransferedTps"})
      AddRates(name, traffic.delivered, &Traffic::Counts::messages);
    for (const char* const name : {"getFoundTps", "getTotalTps"})
      AddRates(name, traffic.delivered, &Traffic::Counts::calls);
    const Traffic::Counts& stored = traffic.stored.total;
    for (const char* const name : {"msgPutTotalTodayNow", "putMessageTimesTotal", "messagesInSinceStart"})
      Add(name, stored.messages);
    for (const char* const name : {"msgGetTotalTodayNow", "messagesOutSinceStart"})
      Add(name, traffic.delivered.total.messages);
    Add("msgPutTotalTodayMorning", traffic.stored_by.today);
    Add("msgPutTotalYesterdayMorning", traffic.stored_by.yesterday);
    Add("msgGetTotalTodayMorning", traffic.delivered_by.today);
    Add("msgGetTotalYesterdayMorning", traffic.delivered_by.yesterday);
    Add("putMessageSizeTotal", stored.bytes);
    Add("putMessageAverageSize", RatioOf(stored.bytes, stored.messages));
  }

  void AddShard(const broker::ShardStatus& now, absl::Time oldest) {
    Add("brokerActive", now.serving ? "true" : "false");
    Add("earliestMessageTimeStamp", absl::ToUnixMillis(oldest));
    Add("commitLogMinOffset", now.log.begin.value);
    Add("commitLogMaxOffset", now.log.end.value);
    Add("dispatchBehindBytes", now.log.end.value - now.log.applied_end.value);
    Add("remainHowManyDataToFlush", absl::StrCat(now.log.pending_bytes, " B"));
    Add("shard", now.name);
    Add("health", now.health.ok() ? "ok" : now.health.message());
    Add("term", now.term.value);
    Add("replicas", now.replicas.replicas.size());
    Add("logDiskBytes", now.log.disk_bytes);
    Add("indexDiskBytes", now.index.disk_bytes);
    Add("topics", now.topics);
    Add("groups", now.groups);
    Add("queues", now.queues);
    Add("clients", now.clients);
    Add("waitingReceives", now.parked_receives);
    Add("inFlightMessages", now.in_flight);
    Add("undecidedTransactions", now.undecided_transactions);
  }

  // Pools, buffers and locks that Fulmar does not have are 0. What it does not measure in this form is -1.
  void AddAbsent() {
    for (const char* const pool : {"send", "pull", "query", "ack"}) {
      for (const char* const figure : {"Size", "Capacity", "HeadWaitTimeMills"})
        Add(absl::StrCat(pool, "ThreadPoolQueue", figure), 0);
    }
    for (const char* const name : {"pageCacheLockTimeMills", "dispatchMaxBuffer", "remainTransientStoreBufferNumbs",
                                   "startAcceptSendRequestTimeStamp"})
      Add(name, 0);
    for (const char* const name : {"putMessageEntireTimeMax", "getMessageEntireTimeMax"}) Add(name, -1);
    Add("getMissTps", "-1 -1 -1");
    Add("putMessageDistributeTime", "null");
  }

  Answer ToAnswer() const { return JsonAnswer({{"table", table_}}); }

 private:
  void Add(const std::string& name, const absl::AlphaNum& value) { table_[name] = absl::StrCat(value); }
  void AddRates(const char* name, const Traffic::Figures& figures, Counted counted) {
    const auto rate = [&](Traffic::Window window) { return figures.in[window].PerSecond(figures.in[window].*counted); };
    Add(name, absl::StrFormat("%.2f %.2f %.2f", rate(Traffic::kTenSeconds), rate(Traffic::kMinute),
                              rate(Traffic::kTenMinutes)));
  }

  std::map<std::string, std::string> table_;
};

void AnswerWithShard(const Core& core, RuntimeTable table, Reply reply) {
  using Oldest = absl::StatusOr<absl::Time>;
  using Status = absl::StatusOr<broker::ShardStatus>;
  auto with_oldest = [&core, table = std::move(table), reply = std::move(reply)](const Oldest& oldest) mutable {
    auto with_status = [oldest, table = std::move(table), reply = std::move(reply)](const Status& status) mutable {
      if (!status.ok()) return std::move(reply)(ErrorAnswer(status.status()));
      table.AddShard(*status, oldest.value_or(absl::FromUnixMillis(-1)));
      std::move(reply)(table.ToAnswer());
    };
    core.shard.Status(OnLoop<Status>(core.loop, std::move(with_status)));
  };
  core.shard.OldestStoreTime(OnLoop<Oldest>(core.loop, std::move(with_oldest)));
}

Answer WindowsAnswer(const Traffic::Figures& figures, Counted counted) {
  const auto item = [&](Traffic::Window window) {
    const Traffic::Recent& recent = figures.in[window];
    const uint64_t sum = recent.*counted;
    return nlohmann::json{{"sum", sum}, {"tps", recent.PerSecond(sum)}, {"avgpt", RatioOf(sum, recent.calls)}};
  };
  return JsonAnswer({{"statsMinute", item(Traffic::kMinute)},
                     {"statsHour", item(Traffic::kHour)},
                     {"statsDay", item(Traffic::kDay)}});
}

// The key is TOPIC, TOPIC@GROUP or the cluster's name.
Answer StatisticAnswer(const Traffic& traffic, std::string_view name, std::string_view key) {
  using Counts = Traffic::Counts;
  if (name == "BROKER_PUT_NUMS") return WindowsAnswer(traffic.Whole().stored, &Counts::messages);
  if (name == "BROKER_GET_NUMS") return WindowsAnswer(traffic.Whole().delivered, &Counts::messages);
  if (name == "TOPIC_PUT_NUMS") return WindowsAnswer(traffic.Of(key), &Counts::messages);
  if (name == "TOPIC_PUT_SIZE") return WindowsAnswer(traffic.Of(key), &Counts::bytes);
  const std::pair<std::string_view, std::string_view> names = absl::StrSplit(key, '@');
  const auto& [topic, group] = names;
  if (!group.empty()) {
    if (name == "GROUP_GET_NUMS") return WindowsAnswer(traffic.Of(topic, group), &Counts::messages);
    if (name == "GROUP_GET_SIZE") return WindowsAnswer(traffic.Of(topic, group), &Counts::bytes);
    if (name == "SNDBCK_PUT_NUMS") return WindowsAnswer(traffic.Of(topic, group), &Counts::handed_back);
  }
  return ToolError(absl::StrCat("Fulmar keeps no statistic '", name, "' of '", key, "'"));
}

}  // namespace

void AddAdminBrokerCalls(Calls& calls, const Traffic& traffic, BrokerFacts facts) {
  const Core& core = calls.core();
  Answer settings;
  for (const auto& [name, value] : facts.settings) absl::StrAppend(&settings.body, name, "=", value, "\n");
  AddAdminCall(calls, kGetBrokerConfig, "GET_BROKER_CONFIG",
               [settings](const Call&, Reply reply) { std::move(reply)(settings); });
  AddAdminCall(calls, kGetBrokerRuntimeInfo, "GET_BROKER_RUNTIME_INFO",
               [&core, &traffic, facts = std::move(facts), began = core.clock.Now()](const Call&, Reply reply) {
                 RuntimeTable table;
                 table.AddProcess(facts, began, core.clock.Now());
                 table.AddTraffic(traffic.Whole());
                 table.AddAbsent();
                 AnswerWithShard(core, std::move(table), std::move(reply));
               });
  AddAdminCall(calls, kViewBrokerStatsData, "VIEW_BROKER_STATS_DATA", [&traffic](const Call& call, Reply reply) {
    std::move(reply)(StatisticAnswer(traffic, call.fields().Text("statsName"), call.fields().Text("statsKey")));
  });
}

}  // namespace fulmar::classic
