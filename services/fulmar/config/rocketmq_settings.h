#ifndef FULMAR_FULMAR_ROCKETMQ_SETTINGS_H_
#define FULMAR_FULMAR_ROCKETMQ_SETTINGS_H_

#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/classic/base/record_convert.h"
#include "services/fulmar/config/process_options.h"

namespace fulmar {

// Those of RocketMQ's settings that have a counterpart here. Flushing and replication are the defaults of topics.
inline std::map<std::string, std::string> AsRocketMqSettings(const ProcessOptions& options) {
  const auto flag = [](bool is_on) { return is_on ? "true" : "false"; };
  const auto ms = [](absl::Duration time) { return absl::StrCat(absl::ToInt64Milliseconds(time)); };
  return {{"brokerClusterName", options.server.cluster_name},
          {"brokerId", "0"},
          {"brokerRole", "SYNC_MASTER"},
          {"flushDiskType", "SYNC_FLUSH"},
          {"aclEnable", flag(!options.security.acl.empty())},
          {"autoCreateTopicEnable", flag(options.definitions.auto_create_topics)},
          {"autoCreateSubscriptionGroup", flag(options.definitions.auto_create_groups)},
          {"defaultTopicQueueNums", absl::StrCat(options.definitions.auto_create_queues)},
          {"fileReservedTime", absl::StrCat(absl::ToInt64Hours(options.broker.retention_time))},
          {"mappedFileSizeCommitLog", absl::StrCat(options.broker.log_segment_bytes)},
          {"maxMessageSize", absl::StrCat(classic::SendLimits().max_body_bytes)},
          {"messageDelayLevel", options.broker.delay_levels.text()},
          {"timerMaxDelaySec", absl::StrCat(absl::ToInt64Seconds(options.broker.delay_horizon))},
          {"transactionTimeOut", ms(options.broker.transaction_first_check)},
          {"transactionCheckInterval", ms(options.broker.transaction_check_interval)},
          {"transactionCheckMax", absl::StrCat(options.broker.transaction_max_checks)},
          {"enablePropertyFilter", "true"},
          {"slaveReadEnable", "false"},
          {"traceOn", "true"},
          {"msgTraceTopicName", "RMQ_SYS_TRACE_TOPIC"}};
}

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ROCKETMQ_SETTINGS_H_
