#ifndef FULMAR_MEMBERS_LOG_ADDRESSES_H_
#define FULMAR_MEMBERS_LOG_ADDRESSES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "fulmar/members/v1/members.pb.h"

namespace fulmar::members {

// What came of asking one address.
struct Answer {
  std::optional<v1::Card> card = {};  // It is missing if the process did not answer.
  std::string silence = {};           // Why it did not answer; empty if it did.
};
using Answers = std::map<std::string, Answer>;
using Addresses = std::map<uint64_t, std::string>;  // by the replica's id

// False for an address to listen on, such as 0.0.0.0:8081, which says nothing about where a process is.
bool IsAddress(const std::string& address);

// Where the replicas of one log are.
//
// A replica keeps its address as long as it answers there. Otherwise, it gets the address at which it does answer.
// What anybody says about an address is only a reason to ask there, unless no address is known at all.
// Threads: one at a time.
class LogAddresses {
 public:
  LogAddresses() = default;
  // `own` is the id of this process, or 0 if it is no replica of the log.
  LogAddresses(uint64_t own, Addresses configured, const Addresses& stored);

  // Also has replicas that wait to be added, and configured ones that have not joined.
  const Addresses& all() const { return addresses_; }
  // Empty while they are not known.
  const std::set<uint64_t>& members() const { return members_; }
  void SetMembers(std::set<uint64_t> members);

  // Nobody misses this configured replica, unless it is a member.
  void DoNotExpect(uint64_t id) { expected_.erase(id); }

  // A replica has called, and has said where it is.
  void Hear(const v1::Card& caller);
  // A registry has said where the replicas are.
  void Meet(const Addresses& announced);

  std::set<std::string> ToAsk() const;
  // `is_replica` says whether a card is that of a replica of this log.
  void Take(const Answers& answers, absl::FunctionRef<bool(const v1::Card&)> is_replica);
  // It may have passed for a replica that waits to be added, while either side did not know its cluster.
  void DropStranger(const std::string& address);

 private:
  void Hint(uint64_t id, const std::string& address);
  bool IsMissed(uint64_t id) const { return id == own_ || members_.contains(id) || expected_.contains(id); }
  void DropGone(const Answers& answers);

  uint64_t own_ = 0;
  Addresses configured_, addresses_;
  std::set<uint64_t> members_;
  std::set<uint64_t> expected_;       // configured, and not seen as members yet
  std::set<uint64_t> answering_;      // in the last round
  std::map<std::string, int> hints_;  // for how many more rounds each is asked
};

}  // namespace fulmar::members

#endif  // FULMAR_MEMBERS_LOG_ADDRESSES_H_
