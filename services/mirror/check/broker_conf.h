#ifndef FULMAR_MIRROR_CHECK_BROKER_CONF_H_
#define FULMAR_MIRROR_CHECK_BROKER_CONF_H_

#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/mirror/broker_facts.h"
#include "services/mirror/finding.h"

namespace fulmar::mirror {

// RocketMQ's broker.conf, which is a file of Java properties. No message quotes it, because it can hold secrets.
struct BrokerConf {
  std::string name;                       // of the file
  BrokerSettings settings = {};           // without those that matter and that RocketMQ cannot read
  std::map<std::string, int> lines = {};  // of the settings
  Findings unclear = {};                  // lines that RocketMQ takes, but hardly as they were meant

  // Errors: InvalidArgument with the line, if the file has no setting or RocketMQ would refuse it.
  static absl::StatusOr<BrokerConf> Parse(std::string_view text, std::string name);

  // Finds the settings that matter and that the running brokers do not have as the file says. A file that names its
  // broker is compared only with that one.
  Findings CompareWith(const std::map<std::string, BrokerFacts>& brokers) const;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_BROKER_CONF_H_
