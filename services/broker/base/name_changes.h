#ifndef FULMAR_BROKER_BASE_NAME_CHANGES_H_
#define FULMAR_BROKER_BASE_NAME_CHANGES_H_

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Lets a shard's topics and groups lose their names and get them back, by the two rules of index/deleted.h. All that
// the offset service says passes here first, in order, and waits while a name changes. So AutoCreate sees only
// definitions whose name and id agree with the shard's.
//
// Before format version 3, a shard and the service could live with two topics or groups under one name. A log that is
// migrated from there settles these names before it serves, and the one that was created last keeps its name.
//
// The shard never destroys messages that it has accepted after their topic was deleted. It sets such a topic aside.
// Leader only.
class NameChanges {
 public:
  // `is_copying` says whether other definitions are on their way through the log. Call Resume() when one has arrived.
  // `delete_for_good` follows the final deletions that CatchUp() hears of.
  NameChanges(ShardContext& context, absl::AnyInvocable<bool()> is_copying,
              absl::AnyInvocable<void(index::DefinitionEvent)> delete_for_good)
      : context_(context), is_copying_(std::move(is_copying)), delete_for_good_(std::move(delete_for_good)) {}

  // What the log has got, and the offset service should hear of.
  enum class News { kDeletion, kSetAside };
  void OnNews(absl::AnyInvocable<void(News)> on_news) { on_news_ = std::move(on_news); }

  // `then` gets the event back if the caller must go on with it, or null if nothing is left to do. Errors: the log's.
  using Then = absl::AnyInvocable<void(absl::StatusOr<index::DefinitionEvent*>) &&>;
  void Follow(index::DefinitionEvent event, Then then);
  void Resume();
  void Start() { follows_since_ = context_.env.clock.Now(); }
  void Stop(const absl::Status& why);

  absl::Time follows_since() const { return follows_since_; }
  // Whether a record about the topic or group with this name is on its way. No copy of it may follow that.
  bool IsChangingTopic(const std::string& name) const {
    return changing_ && !changing_->is_group && changing_->name == name;
  }
  bool IsChangingGroup(const std::string& name) const {
    return changing_ && changing_->is_group && changing_->name == name;
  }

  // Notes in a log of format version 1 or 2 that its names are not settled. The record that raises the format must wait
  // for `done`, so that no crash can lose the note. Errors: those of the log.
  void PrepareMigration(DoneStatus done);
  // A restored log has forgotten deletions that it had confirmed, so its names may have changed hands. Neither it nor a
  // log with unsettled names may serve until CatchUp() has called `done`. Stop() ends that without a call.
  bool MustCatchUp() const;
  void CatchUp(absl::AnyInvocable<void() &&> done);
  // Asks for the names again, unless some are still being followed.
  void RepeatCatchUp();

 private:
  struct Changing {
    std::string name;
    bool is_group = false;
  };
  enum class Next { kPassOn, kDone, kWait };
  Next Step(const index::DefinitionEvent& event);
  template <class Stored, class Definition>
  Next StepOfDefinition(const Definition& heard, Stored* own, Stored* holder);
  template <class Stored, class Definition>
  Next StepOfNamesakes(const Definition& heard, Stored& holder);
  Next StepOfPurge(const index::TopicDefinition& gone);
  Next StepOfPurge(const index::GroupDefinition& gone);
  // What the log is to say, if anything.
  std::optional<index::TopicDefinition> Wanted(const index::TopicDefinition& heard, const Topic* own) const;
  static std::optional<index::GroupDefinition> Wanted(const index::GroupDefinition& heard, const Group* /*own*/) {
    return heard;
  }
  bool HasLateMessages(const Topic& topic, uint64_t deletion) const;
  Next Log(const index::TopicDefinition& topic, Topic* own);
  Next Log(const index::GroupDefinition& group, Group* own);
  Next Append(const std::string& name, log::RecordType type, std::string body,
              const std::optional<index::Deleted>& deleted);
  void OnRefused(const absl::Status& why);
  void Finish(absl::StatusOr<Next> next);
  void OnAllNamed();

  ShardContext& context_;
  absl::AnyInvocable<bool()> is_copying_;
  absl::AnyInvocable<void(index::DefinitionEvent)> delete_for_good_;
  absl::AnyInvocable<void(News)> on_news_ = [](News) {};
  std::deque<std::pair<index::DefinitionEvent, Then>> waiting_;
  std::optional<Changing> changing_;
  absl::Time follows_since_;
  std::unique_ptr<index::DefinitionStore::Watch> catching_up_;
  absl::AnyInvocable<void() &&> caught_up_;
  Lifetime life_{context_.env.shard};
};

// Whether the final deletion `gone` is that of `topic`, which has its name. Before format version 3, a deletion also
// meant older topics of that name, which the offset service had lost.
inline bool IsMeantBy(const index::TopicDefinition& gone, const Topic& topic) {
  return topic.definition.topic_id == gone.topic_id || topic.definition.version < gone.version;
}

// How long ago the first leader of a restored or recovered log has served. Infinite if the log is neither.
absl::Duration TimeSinceRestore(const ShardContext& context);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_NAME_CHANGES_H_
