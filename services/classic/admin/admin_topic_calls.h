#ifndef FULMAR_CLASSIC_ADMIN_TOPIC_CALLS_H_
#define FULMAR_CLASSIC_ADMIN_TOPIC_CALLS_H_

#include "services/broker/api/traffic.h"
#include "services/classic/base/calls.h"
#include "services/index/ports.h"

namespace fulmar::classic {

// What mqadmin asks brokers about topics: UPDATE_AND_CREATE_TOPIC and its _LIST, GET_ALL_TOPIC_CONFIG,
// DELETE_TOPIC_IN_BROKER, GET_TOPIC_CONFIG, GET_TOPIC_STATS_INFO, QUERY_TOPIC_CONSUME_BY_WHO.
//
// A topic is one for the whole cluster, but mqadmin makes and deletes it at each broker. So a repetition changes
// nothing, and is no error. Borrows: everything given.
void AddAdminTopicCalls(Calls& calls, index::DefinitionStore& definitions, const broker::Traffic& traffic);

// DELETE_TOPIC_IN_BROKER and DELETE_TOPIC_IN_NAMESRV, which mean the same here.
void DeleteTopic(common::Executor& loop, index::DefinitionStore& definitions, const Call& call, Reply reply);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ADMIN_TOPIC_CALLS_H_
