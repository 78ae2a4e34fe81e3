#ifndef FULMAR_BROKER_AUTO_CREATE_H_
#define FULMAR_BROKER_AUTO_CREATE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/name_changes.h"
#include "services/broker/base/shard_context.h"
#include "services/index/may_create.h"

namespace fulmar::broker {

using index::kRetryPrefix;

// The copies of one definition that are on their way through the log. A deletion may come before they are applied.
template <class Definition>
struct ComingCopies {
  int copies = 0;
  Definition last;
  bool deleted = false;  // and its deletion is on its way, too

  void Add(const Definition& copy) {
    ++copies;
    deleted = deleted && copy.version <= last.version;
    last = copy;
  }
};
template <class Definition>
using ComingByName = absl::btree_map<std::string, ComingCopies<Definition>>;

enum class Creation { kLacksRight, kAsAllowed, kAlways };
// The calls that wait for one unknown name.
template <class Use>
struct WaitingForName {
  Creation creation = Creation::kLacksRight;  // the most that one of them may cause
  std::vector<Use> uses;
};

// Keeps the shard's copies of topic and group definitions in step with their authority: a name that the shard does not know is asked
// for (and made, where the switch and the caller's right allow), a change or deletion that the authority reports is written into the log. Everybody who
// needs the same unknown name waits for one answer. Leader only.
//
// The last copy in the log counts, so no copy may be older than one in front of it, even if that is not applied yet.
class AutoCreate {
 public:
  explicit AutoCreate(ShardContext& context) : context_(context) {}

  // Follows the definitions from now on. The copies of this shard serve meanwhile.
  void Start();
  // Begins the watch anew, at the present leader of the offset service. The former one may stand still without ending it.
  void Watch();
  void Stop(const absl::Status& why);
  NameChanges& names() { return names_; }

  // Known: `use` runs at once. Unknown: when its copy is in the log. Errors: TopicNotFound, IllegalTopic, HaNotAvailable, TooManyRequests.
  using UseTopic = absl::AnyInvocable<void(absl::StatusOr<Topic*>) &&>;
  using UseGroup = absl::AnyInvocable<void(absl::StatusOr<Group*>) &&>;
  void WithTopic(const std::string& name, index::MayCreate may_create, UseTopic use);
  void WithGroup(const std::string& name, index::MayCreate may_create, UseGroup use);
  // For a group that earlier calls have used, so that nobody's right is needed.
  void WithGroup(const std::string& name, UseGroup use) { WithGroup(name, index::MayCreate::kNo, std::move(use)); }
  // Without users, everybody has the right. Any thread may call.
  bool HasRight(index::MayCreate may_create) const { return may_create == index::MayCreate::kYes || !context_.options.has_users; }
  // The topics that belong to a group: one queue, made whatever the switch says.
  void WithDeadLetterTopic(const std::string& group, UseTopic use);
  void WithRetryTopic(const std::string& group, UseTopic use);
  // As the store holds it by now, also when the news of it has not come here yet; nothing is made. For those who look at what they just
  // made or changed. Without an answer of the store, what is known here. Errors: TopicNotFound or ConsumerGroupNotFound, once this shard
  // has heard of the deletion; HaNotAvailable if it does not within two seconds; the store's.
  void WithCurrentTopic(const std::string& name, UseTopic use);
  void WithCurrentGroup(const std::string& name, UseGroup use);
  // Writes into the log that `topic`, which moves to other shards, takes nothing more here: `topic.ends`. Later leaders know it then.
  void LogEnds(const Topic& topic, absl::AnyInvocable<void(absl::Status) &&> done) { Copy(topic.definition, std::move(done)); }

  // The last copy of this name in the log, or on its way there. Null if there is none, or its deletion follows it.
  const index::TopicDefinition* NewestTopic(const std::string& name) const;
  const index::GroupDefinition* NewestGroup(const std::string& name) const;

  // For TopicMoves, where the authority and this shard disagree on a topic that is here.
  // `compare` sees each definition of such a topic first. True: it takes care of it.
  using Compare = absl::AnyInvocable<bool(Topic& own, const index::TopicDefinition& of_authority)>;
  void CompareBy(Compare compare) { compare_ = std::move(compare); }
  // A definition that came as an answer, and may be ahead of the watch.
  void Hear(index::TopicDefinition topic) { OnEvent({.kind = index::DefinitionEvent::kTopic, .topic = std::move(topic)}); }
  // Whether a definition of that name is on its way through the log. The next two would overwrite it.
  bool IsCopying(const std::string& name) const { return coming_topics_.contains(name) || names_.IsChangingTopic(name); }
  void LogOwn(index::TopicDefinition topic) { Copy(std::move(topic), [](const absl::Status&) {}); }

  // `given_back` runs when the authority has got back a group that the shard kept after its deletion (outdated_deletion.h).
  // The authority then still lacks the group's subscriptions and progress.
  void OnGivenBack(absl::AnyInvocable<void()> given_back) { on_given_back_ = std::move(given_back); }

  // Writes the subscription into the log, unless the shard has it already or is deleting its group or topic.
  void Copy(const index::SubscriptionDefinition& subscription, absl::AnyInvocable<void(absl::Status) &&> done);

 private:
  // `pauses`: how often it may still wait for the watch to bring a deletion.
  void WithCurrentTopic(const std::string& name, int pauses, UseTopic use);
  void WithCurrentGroup(const std::string& name, int pauses, UseGroup use);
  void ResolveTopic(const std::string& name, Creation creation, UseTopic use);
  void OnTopic(const std::string& name, bool made, absl::StatusOr<index::TopicDefinition> topic, bool joined = false);
  void JoinTopic(const std::string& name, const index::TopicDefinition& topic);
  void OnGroup(const std::string& name, bool made, absl::StatusOr<index::GroupDefinition> group);
  void AnswerTopic(const std::string& name, const absl::Status& status);
  void AnswerGroup(const std::string& name, const absl::Status& status);
  void OnEvent(index::DefinitionEvent event);
  void OnNamedEvent(index::DefinitionEvent event);
  // Copies the topic or group that an answer of the authority has brought.
  void CopyAnswer(index::DefinitionEvent answer, absl::AnyInvocable<void(absl::Status) &&> done);
  // A copy has left the log's queue.
  void OnTopicArrived(const std::string& name);
  // For the copy of what the watch has told. The authority tells it again only to a new watch.
  absl::AnyInvocable<void(absl::Status) &&> WatchAgainIfRefused();
  void AppendDeletion(log::RecordType type, const std::string& body);
  void Log(const index::SubscriptionDefinition& subscription, absl::AnyInvocable<void(absl::Status) &&> done);
  void RaiseFormat(uint32_t version);
  void DeleteTopic(const index::TopicDefinition& topic);
  void DeleteGroup(const index::GroupDefinition& group);
  void KeepGroup(index::GroupDefinition group, uint64_t deletion);
  void Copy(index::TopicDefinition topic, absl::AnyInvocable<void(absl::Status) &&> done);
  // What the shard has said of its end stays true, also when the authority has not heard of it.
  void KeepEnds(const Topic& known, index::TopicDefinition& topic) const;
  void Copy(index::GroupDefinition group, absl::AnyInvocable<void(absl::Status) &&> done);
  bool HeldHere(const index::TopicDefinition& topic) const;
  void NoteElsewhere(const index::TopicDefinition& topic);
  // Fills ShardContext::members_come_until_ms.
  void NoteChangeOfShards(const Topic* known, const index::TopicDefinition& topic);

  ShardContext& context_;
  Compare compare_;
  absl::AnyInvocable<void()> on_given_back_ = [] {};
  NameChanges names_{context_, [this] { return !coming_topics_.empty() || !coming_groups_.empty(); },
                     [this](index::DefinitionEvent deletion) { OnNamedEvent(std::move(deletion)); }};
  std::unique_ptr<index::DefinitionStore::Watch> watch_;
  bool watches_again_soon_ = false;
  absl::btree_map<std::string, WaitingForName<UseTopic>> waiting_topics_;
  absl::btree_map<std::string, WaitingForName<UseGroup>> waiting_groups_;
  ComingByName<index::TopicDefinition> coming_topics_;
  ComingByName<index::GroupDefinition> coming_groups_;
  int64_t coming_subscriptions_ = 0;
  absl::btree_map<uint32_t, absl::Time> new_elsewhere_;  // topics that were just created on other shards, by id
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_AUTO_CREATE_H_
