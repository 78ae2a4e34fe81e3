#ifndef FULMAR_CLASSIC_ADMIN_GROUP_CALLS_H_
#define FULMAR_CLASSIC_ADMIN_GROUP_CALLS_H_

#include "services/broker/api/traffic.h"
#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"
#include "services/index/ports.h"

namespace fulmar::classic {

// What mqadmin asks brokers about groups and their clients: UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
// DELETE_SUBSCRIPTIONGROUP, GET_SUBSCRIPTIONGROUP_CONFIG, GET_CONSUME_STATS, GET_CONSUMER_CONNECTION_LIST,
// GET_PRODUCER_CONNECTION_LIST, and their forms for many groups at once. Groups are made and deleted as topics are.
// Borrows: everything given.
void AddAdminGroupCalls(Calls& calls, index::DefinitionStore& definitions, const Clients& clients,
                        const broker::Traffic& traffic);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ADMIN_GROUP_CALLS_H_
