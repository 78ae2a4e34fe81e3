#ifndef FULMAR_MEMBERS_DIRECTORY_H_
#define FULMAR_MEMBERS_DIRECTORY_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fulmar/members/v1/members.pb.h"
#include "services/common/base/history.h"
#include "services/members/log_addresses.h"

namespace fulmar::members {

inline constexpr char kOffsetLog[] = "offset";  // Its name among replicas, for which brokers use that of their shard.

inline std::string StoredPath(const std::string& log_dir) { return log_dir + "/members"; }
// The registries in a stored text that are gone for good, with their machines.
std::set<std::string> ForgottenIn(const std::string& stored);
// The text with which a restored replica begins. It knows nothing else, so that a copy does not find its original.
std::string TextOfForgotten(const std::set<std::string>& forgotten);

// What one process knows about the others of its cluster. It learns in rounds: its owner sends card() to each address
// of ToAsk(), and gives the answers to Take(). README.md has the rules.
// Threads: one at a time. Crash: the owner stores Text() after each round, and gives it to the constructor.
class Directory {
 public:
  struct Options {
    v1::Card self;  // with role, address, process, log and replica
    // The lists of the configuration that this role has.
    Addresses replicas = {};
    std::vector<std::string> offset_endpoints = {}, registries = {};
    History history = {};  // as the folder of the own log has it at the start
  };
  // `stored` counts as empty if it cannot be read.
  Directory(Options options, const std::string& stored);
  std::string Text() const;

  // What Raft says about the log of this process.
  struct OwnLog {
    uint64_t identity = 0;  // of a shard's log
    uint64_t term = 0, leader = 0;
    History history = {};
    std::set<uint64_t> members = {}, voters = {};  // empty while it has no entry
  };
  void Know(OwnLog log);

  v1::Card card() const;
  std::set<std::string> ToAsk() const;
  // `random` becomes the identity of a cluster that has none.
  void Take(Answers answers, uint64_t random);
  // Another process has called, over a connection from the host `from`.
  void Hear(const v1::Card& caller, const std::string& from = "");
  // A registry has said where the replicas of this shard are.
  void Meet(Addresses announced);
  void ForgetRegistry(const std::string& address);

  // 0: it is not known yet.
  uint64_t cluster() const { return stage_ == Stage::kProposed ? 0 : number_; }
  // What the leader of the offset service is to store as its log's cluster now; 0: nothing.
  uint64_t ClusterToLog() const;
  // Of the own log. It has this process only if the configuration or a registry has named it.
  const Addresses& replicas() const { return own_.all(); }
  // The same without this process, and without addresses at which a stranger answers.
  std::set<std::string> OtherReplicas() const;
  // Where a broker or a registry calls the offset service.
  std::set<std::string> OffsetEndpoints() const;
  // Those to which a broker announces itself. At the offset service: those that answer.
  std::set<std::string> Registries() const;
  // The offset service's leader or, failing that, any replica that answers. Empty: none does.
  std::string AnsweringOffset() const;
  // Empty: none does.
  std::string AnsweringRegistry() const;
  // For a replica without a log, which would take the place of the member with its id. That member's address if it
  // still answers, or else an empty text. Nothing: not every address that the others have for it was asked yet.
  std::optional<std::string> OwnerOfId() const;
  // In the last round.
  bool HasAnswered(const std::string& address) const;
  bool IsConfiguredRegistry(const std::string& address) const;
  // Whether the card is that of a replica of the own log, which may be this process.
  bool IsOwnReplica(const v1::Card& card) const;
  // Why the process at this address has been of no use for some rounds; empty if it is of use.
  std::string ProblemWith(const std::string& address) const;
  // The addresses of processes that keep calling as this replica of the own log, while another one answers as it.
  // For one that names the original's address as its own, this is the host that its calls come from.
  std::set<std::string> CopiesOf(uint64_t id) const;

 private:
  // How sure this process is of its cluster's number. kAgreed has it from its file or from other replicas.
  //
  //   offset service   kUnknown ─► kProposed ─► kAgreed ◄─► kLogged      (each may skip stages)
  //   the others       kUnknown ─► kFollowed
  enum class Stage : uint8_t { kUnknown, kProposed, kAgreed, kLogged, kFollowed };
  void Enter(Stage stage, uint64_t number);
  void TakeClusterOfLog();

  v1::Role role() const { return options_.self.role(); }
  void Load(const v1::Stored& stored);
  // Of a process with several services, it is that of `wanted`. Null: it did not answer in the last round.
  const v1::Card* CardAt(const std::string& address, v1::Role wanted) const;
  // Those of the last round, with the cards that CardAt() gives.
  Answers AnswersOf(v1::Role wanted) const;
  bool IsOfCluster(const v1::Card& card) const { return cluster() != 0 && card.cluster() == cluster(); }
  bool IsOffsetReplica(const v1::Card& card) const;
  // Whether it is a replica of the offset service, but not of the history that this process has or follows.
  bool HasOtherHistory(const v1::Card& card) const;
  bool IsStranger(const v1::Card& card) const;
  bool MayBeOwnReplica(const v1::Card& card) const;
  // A card of the service that most of the offset replicas at these addresses belong to. Null: none knows its cluster.
  const v1::Card* CommonestService(const std::set<std::string>& addresses) const;
  // Where the other replicas believe the member with this process's id to be.
  std::set<std::string> PlacesOfOwnId() const;
  // The card of the offset service that runs in this very process. Null: there is none, or it has not answered.
  const v1::Card* OwnOffsetCard() const;
  std::set<std::string> FirstOffsetEndpoints() const;
  void AgreeOnCluster(uint64_t random);
  void FindOtherService(const Answers& answers);
  void FollowOffsetService();
  void TakeRegistries();
  void TakeForgotten(const v1::Card& card);
  // Whether another process than the one of this card answers at the address of its replica.
  bool IsCopy(const v1::Card& card) const;
  void TakeCopies();

  const Options options_;
  OwnLog log_;
  bool knows_log_ = false;
  Stage stage_ = Stage::kUnknown;
  uint64_t number_ = 0;
  uint64_t offset_history_ = 0;  // of the service that a broker or a registry follows; 0: it has named none
  LogAddresses own_, offset_;
  std::map<std::string, int> named_registries_;  // for how many more rounds each counts as running
  std::set<std::string> learnt_registries_;      // named ones that have answered
  std::set<std::string> forgotten_registries_;
  Answers answers_;                     // of the last round
  std::map<std::string, int> useless_;  // for how many rounds in a row
  struct Copy {
    v1::Card card;
    std::string from;
    int rounds = 0, silent_rounds = 0;  // since its first call, and since its last one
  };
  std::map<uint64_t, Copy> copies_;  // by process
};

}  // namespace fulmar::members

#endif  // FULMAR_MEMBERS_DIRECTORY_H_
