#include "services/classic/admin/admin_broker_calls.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "services/classic/admin/admin_call.h"

namespace fulmar::classic {
namespace {

using Status = absl::StatusOr<broker::ShardStatus>;

std::string Rate(uint64_t before, uint64_t now) {
  return absl::StrFormat("%.2f", static_cast<double>(now - before) / absl::ToDoubleSeconds(kRatePeriod));
}

// mqadmin shows all of them in brokerStatus, and reads some for clusterList; those have RocketMQ's names. Calls wait in
// no queues here, so the sizes of these are 0.
nlohmann::json TableOf(const broker::ShardStatus& now, const std::string& version, Throughput before,
                       Throughput after) {
  nlohmann::json table;
  const auto add = [&table](const char* name, const auto& value) { table[name] = absl::StrCat(value); };
  add("brokerVersionDesc", version);
  add("brokerActive", now.serving ? "true" : "false");
  add("putTps", Rate(before.in, after.in));
  // Versions of mqadmin differ in the spelling.
  for (const char* const name : {"getTransferredTps", "getTransferedTps"}) add(name, Rate(before.out, after.out));
  for (const char* const queue : {"sendThreadPoolQueueSize", "pullThreadPoolQueueSize", "ackThreadPoolQueueSize"})
    add(queue, 0);
  for (const char* const queue : {"sendThreadPoolQueueHeadWaitTimeMills", "pullThreadPoolQueueHeadWaitTimeMills",
                                  "ackThreadPoolQueueHeadWaitTimeMills", "pageCacheLockTimeMills"})
    add(queue, 0);
  add("shard", now.name);
  add("health", now.health.ok() ? "ok" : now.health.message());
  add("term", now.term.value);
  add("replicas", now.replicas.replicas.size());
  add("messagesInSinceStart", after.in);
  add("messagesOutSinceStart", after.out);
  add("logDiskBytes", now.log.disk_bytes);
  add("indexDiskBytes", now.index.disk_bytes);
  add("topics", now.topics);
  add("groups", now.groups);
  add("queues", now.queues);
  add("clients", now.clients);
  add("waitingReceives", now.parked_receives);
  add("inFlightMessages", now.in_flight);
  add("undecidedTransactions", now.undecided_transactions);
  return table;
}

}  // namespace

void AddAdminBrokerCalls(Calls& calls, std::string version, std::function<Throughput()> throughput) {
  AddAdminCall(calls, kGetBrokerRuntimeInfo, "GET_BROKER_RUNTIME_INFO",
               [&core = calls.core(), version = std::move(version), throughput = std::move(throughput)](const Call&,
                                                                                                        Reply reply) {
                 // Rates are those of the next second.
                 core.loop.After(kRatePeriod, [&core, version, throughput, before = throughput(),
                                               reply = std::move(reply)]() mutable {
                   core.shard.Status(OnLoop<Status>(core.loop, [version, before, after = throughput(),
                                                                reply = std::move(reply)](const Status& now) mutable {
                     if (!now.ok()) return std::move(reply)(ErrorAnswer(now.status()));
                     std::move(reply)(JsonAnswer({{"table", TableOf(*now, version, before, after)}}));
                   }));
                 });
               });
}

}  // namespace fulmar::classic
