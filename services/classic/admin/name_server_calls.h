#ifndef FULMAR_CLASSIC_NAME_SERVER_CALLS_H_
#define FULMAR_CLASSIC_NAME_SERVER_CALLS_H_

#include <functional>
#include <map>
#include <string>

#include "services/classic/base/calls.h"
#include "services/index/ports.h"

namespace fulmar::classic {

// The shards and where their leaders are (HOST:PORT), as this client reaches them.
using BrokersFor = std::function<std::map<std::string, std::string>(const Session& session)>;

// What mqadmin asks name servers besides routes: GET_BROKER_CLUSTER_INFO, GET_ALL_TOPIC_LIST_FROM_NAMESERVER,
// GET_TOPICS_BY_CLUSTER, the lists of system topics, DELETE_TOPIC_IN_NAMESRV, and PUT_, GET_ and DELETE_KV_CONFIG,
// which RocketMQ keeps the queues of ordered topics in. Borrows: everything given.
void AddNameServerCalls(CallTable& calls, common::Executor& loop, index::DefinitionStore& definitions,
                        std::string cluster, BrokersFor brokers);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_NAME_SERVER_CALLS_H_
