#ifndef FULMAR_BROKER_MEMBER_DIFFERENCES_H_
#define FULMAR_BROKER_MEMBER_DIFFERENCES_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/members/group_members.h"

namespace fulmar::broker {

// The number that the member's client has in `clients`.
uint64_t NumberOf(const Takers::Member& member, const ClientTable& clients);

struct Differences {
  std::vector<std::string> sentences;
  std::vector<std::string> topics;  // in which the filters differ
};

// How the connected members of a group differ in their filters, topics or mode: a sentence for each difference, which
// names a few of them. `client_ids` has the gRPC clients by their number in `clients`.
Differences DifferencesOf(const Group& group, Consumers& consumers, const GroupMembers& members,
                          const ClientTable& clients, const absl::btree_map<uint64_t, std::string>& client_ids);

// Each topic that a connected member asks for, with that member's id. Sorted.
std::vector<std::pair<std::string, std::string>> ReadersOf(const Group& group, Consumers& consumers,
                                                           const GroupMembers& members, const ClientTable& clients);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_MEMBER_DIFFERENCES_H_
