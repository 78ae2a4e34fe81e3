#ifndef FULMAR_MIRROR_BROKER_FACTS_H_
#define FULMAR_MIRROR_BROKER_FACTS_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "services/mirror/broker_settings.h"

namespace fulmar::mirror {

// The connected members of one group of producers or consumers.
struct ConnectedGroup {
  std::set<std::pair<std::string, int64_t>> clients;  // the language, and RocketMQ's number for the version
  std::set<std::string> topics = {};                  // that consumers subscribe to
  bool broadcasts = false;
  bool has_filter_class = false;
};

// How one broker of RocketMQ is set up, and who uses it.
struct BrokerFacts {
  BrokerSettings settings;
  bool hides_producers = false;  // It is too old to list them.
  std::map<std::string, ConnectedGroup> producers = {}, consumers = {};
  std::set<std::pair<std::string, std::string>> popped = {};  // groups and topics that mqadmin has set to POP
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_BROKER_FACTS_H_
