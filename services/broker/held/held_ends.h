#ifndef FULMAR_BROKER_HELD_ENDS_H_
#define FULMAR_BROKER_HELD_ENDS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/held_messages.h"

namespace fulmar::broker {

// Everything that changes a held message takes its turn here, so that at most one record of each is on its way through the log: a recall that
// meets a release waits and then finds the message released, and so the two never both count. Leader only; an earlier leader's records were
// all applied before this one leads.
class HeldEnds {
 public:
  explicit HeldEnds(ShardContext& context) : context_(context) {}

  // The right to change one held message; ends with this object.
  class Turn {
   public:
    Turn(HeldEnds& owner, int64_t id) : owner_(&owner), id_(id), life_(owner.life_.watch()) {}
    Turn(Turn&& other) noexcept : owner_(std::exchange(other.owner_, nullptr)), id_(other.id_), life_(std::move(other.life_)) {}
    Turn& operator=(Turn&&) = delete;
    ~Turn() {
      if (owner_ != nullptr && !life_.is_over()) owner_->End(id_);
    }
    int64_t id() const { return id_; }

   private:
    HeldEnds* owner_;
    int64_t id_;
    Lifetime::Watch life_;
  };

  // `task` gets its turn at once, or after those who came before; an error when the shard stops leading first.
  using Task = absl::AnyInvocable<void(absl::StatusOr<Turn>) &&>;
  void With(int64_t id, Task task);
  // Returns nothing if somebody else has the turn.
  std::optional<Turn> TryTake(int64_t id);

  // What may be done with a waiting message, the state of which was looked at inside the turn. `done` when the record is applied. Errors: the
  // client's own (TooManyRequests, HaNotAvailable, InternalServerError); after HaNotAvailable it may have happened all the same.
  using Done = absl::AnyInvocable<void(absl::Status) &&>;
  // Into the queue that was chosen for it, or the next in turn. Dropped instead when the topic is gone: NotFound.
  void Release(Turn turn, const HeldState& state, Done done);
  // The same for any number of messages, in their order and in one entry of the log. Those that are dropped are no error.
  struct Waiting {
    Turn turn;
    HeldState state;
  };
  void ReleaseAll(std::vector<Waiting> messages, Done done);
  void Drop(Turn turn, const HeldState& state, DropReason reason, Done done);
  void Update(Turn turn, const HeldUpdated& updated, Done done);
  // A copy of the body at the head of the log, for retention. Also for a released message.
  void Carry(Turn turn, const HeldState& state, Done done);

  // Nobody leads any more: those who wait are told why.
  void Clear(const absl::Status& why);

 private:
  void End(int64_t id);
  // Returns null if the topic is gone, or about to go.
  Topic* TopicOf(const HeldState& state) const;
  // Appends the records of messages whose topics are there.
  void AppendReleases(std::vector<Waiting> messages, Done done);
  void Append(Turn turn, log::RecordType type, std::string body, Done done);

  ShardContext& context_;
  absl::btree_map<int64_t, std::vector<Task>> busy_;  // who waits behind the one whose turn it is
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_HELD_ENDS_H_
