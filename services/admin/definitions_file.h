#ifndef FULMAR_ADMIN_DEFINITIONS_FILE_H_
#define FULMAR_ADMIN_DEFINITIONS_FILE_H_

#include <string>

#include "fulmar/admin/v1/admin.pb.h"

namespace fulmar::admin {

// YAML for `fulmarctl apply`, sorted by name, which gives an empty cluster these definitions. Its keys are the options
// of `topic create` and `group create`. Limits that are off and choices that nobody made are left out, and
// `exact: true` tells `apply` to undo them.
std::string DefinitionsFile(v1::ListTopicsResponse topics, const v1::ListGroupsResponse& groups, bool without_shards);
// The rest of that file. Empty if there are none.
std::string SubscriptionsSection(const v1::ListSubscriptionsResponse& subscriptions);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_DEFINITIONS_FILE_H_
