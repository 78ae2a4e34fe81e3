#ifndef FULMAR_TESTS_SIMULATION_HISTORY_H_
#define FULMAR_TESTS_SIMULATION_HISTORY_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "services/common/base/ids.h"
#include "services/index/progress.h"

namespace fulmar::simulation {

// Of a message, which follows from its body.
inline constexpr std::array<char, 3> kTags = {'a', 'b', 'c'};
inline char TagOf(std::string_view body) { return kTags[body.size() % kTags.size()]; }

// What clients were told, in the order in which replicas said it, and whether it may be so. Each line of problems() is a broken promise, with
// the story of its message.
//
//   stored     an acknowledged send keeps its place, and every group gets it; where members want different tags, what one of them wants
//   ended      what was rolled back never comes; a transaction that was committed is stored once
//   delivered  a place holds one message for ever; what follows in a message group comes later, and only when nothing before it is open;
//              nothing comes before its time; no replica delivers after one of a higher term did
//   finished   what an acknowledgement ended comes again only when the leader that took it took none later than `ack_window` after it. In a
//              message group an acknowledgement ends its message when all before it have ended; when the invisible time is over first, it is void
//   progress   what the offset service was told never goes back, except to messages that the group had skipped, which count as offered again
class History {
 public:
  explicit History(absl::Duration ack_window) : ack_window_(ack_window) {}

  // Of the second shard: terms from here on, and topics with kElsewhere behind their names, so that what moved there comes after what was here.
  static constexpr int64_t kTermsElsewhere = 1'000'000'000;
  static constexpr char kElsewhere = '~';

  struct Place {
    std::string topic;
    int32_t queue = 0;
    int64_t offset = 0;
    auto operator<=>(const Place&) const = default;
  };
  struct Delivery {
    Place place;
    std::string body;
    std::string handle;
    absl::Duration invisible;
  };
  // A body is "<message group>:<number in it>:..." for messages that have an order; due: not before this.
  void Tried(const std::string& body, absl::Time due = absl::InfinitePast());
  // The members of `group` want different tags, and one of them asked for this one. The group gets what is sent from now on.
  void Asked(const std::string& group, const std::string& topic, char tag);
  void Stored(const std::string& topic, const std::string& body);
  void StoredAt(const Place& place, const std::string& body);
  void RolledBack(const std::string& body);
  // The answer to one receive.
  void Delivered(const std::string& group, const std::vector<Delivery>& deliveries, Term term, absl::Duration at, absl::Time wall);
  // An acknowledgement came to a replica; it was answered with OK by the leader of `term` or of a later one.
  void AcknowledgementCame(const std::string& group, const Place& place);
  void Acknowledged(const std::string& group, const Place& place, const std::string& handle, Term term, absl::Duration came, absl::Duration at);
  // A listener of an earlier leader may have finished after later messages of its message group, which then come again.
  void NoteIfLate(const std::string& group, const Place& place, const std::string& handle, Term term);
  // The offset service has, or gave back, this state.
  void Kept(const std::string& shard, const index::QueueProgress& progress);
  void Claimed(const std::string& shard, const std::vector<index::QueueProgress>& progress);
  // It was started with older data, and must get back what it has lost.
  void OffsetsAreSetBack() { cursors_.clear(); }

  // At the end, when the groups have had all the time they need.
  void Finish(const std::vector<std::string>& groups);
  // Whether there is nothing more to wait for.
  bool AllDelivered(const std::vector<std::string>& groups);

  void Problem(std::string what);
  const std::vector<std::string>& problems() const { return problems_; }
  size_t stored() const { return stored_.size(); }
  size_t delivered() const { return deliveries_; }
  size_t acknowledged() const { return acknowledged_; }
  size_t undone() const { return undone_; }
  Term newest_term() const { return newest_term_[0]; }

 private:
  using InGroup = std::pair<std::string, Place>;  // consumer group, message
  struct Ack {
    Term term;
    absl::Duration at;
  };
  struct Open {
    Term term;                   // whose leader delivered it
    std::string handle;
    absl::Duration until;        // invisible
    bool asked = false;          // to end it; that may have been done without an answer
    bool asked_as_next = false;  // when nothing before it was open; else it must be answered within the invisible time to count for sure
    bool asked_before = false;   // the same of an earlier delivery: a new leader may not know of this one, and honours that
    std::optional<Ack> answered;
  };
  using Line = std::map<Place, Open>;  // of one message group, or one message without: delivered and, for all that is known, not ended

  void CheckOrder(const std::string& group, const Place& place, const std::string& body);
  void CheckEnded(const std::string& group, const Place& place, Term term);
  void EndNothingBehind(const std::string& group, const Place& place);
  std::string WhereIs(const std::string& body) const;
  // Whether the group must get it.
  bool IsFor(const std::string& group, const std::string& topic, const std::string& body) const;
  // All that a receive did not begin with must have ended.
  void EndBefore(const std::string& group, Line& line, const Place& first, Term term, absl::Duration at);
  Line& LineOf(const std::string& group, const Place& place);
  void Tell(const std::string& group, const Place& place, absl::Duration at, std::string_view what);

  const absl::Duration ack_window_;
  struct Try {
    absl::Time due;
    size_t number = 0;
  };
  std::map<std::string, Try> tried_;                               // by body
  std::map<std::string, std::map<std::pair<std::string, char>, size_t>> asked_;  // group -> topic, tag -> number of the first message sent since
  std::map<std::string, std::string> stored_;                      // body -> topic
  std::map<Place, std::string> at_;
  std::set<std::string> rolled_back_;
  std::map<std::string, Place> committed_at_;
  std::map<std::pair<std::string, std::string>, int64_t> newest_;  // group, message group -> number
  std::set<std::pair<std::string, std::string>> delivered_;        // group, body
  std::optional<std::pair<std::string, std::string>> missing_;     // of what was stored
  std::map<std::pair<std::string, std::string>, Line> lines_;      // group, message group
  std::map<InGroup, Ack> ended_;
  std::map<std::string, Term> term_of_handle_;
  std::map<const Line*, std::vector<std::pair<Place, Term>>> late_;  // with the leader that was told
  std::set<std::string> reported_;                                   // handles
  std::map<InGroup, Term> ended_unanswered_;  // The next message came before the answer. A crash can undo that end too.
  std::map<InGroup, std::string> stories_;
  std::map<Term, absl::Duration> last_ack_;                        // that the leader of a term took
  std::array<Term, 2> newest_term_;                                // that delivered, by shard
  using InQueue = std::tuple<std::string, uint32_t, int32_t>;      // consumer group, topic, queue
  struct Cursor {
    int64_t offset = 0;
    int64_t offered_again = 0;  // as counted in the first progress with this offset
  };
  std::map<std::string, std::map<InQueue, Cursor>> cursors_;       // by shard
  size_t deliveries_ = 0, acknowledged_ = 0, undone_ = 0;
  std::vector<std::string> problems_;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_HISTORY_H_
