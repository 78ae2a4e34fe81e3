// What ShardImpl does for groups whose members share the queues among themselves (group_calls.h).
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/shard_impl.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {

void ShardImpl::TellMembersBy(TellMember tell) {
  context_.Post([this, tell = std::move(tell)]() mutable { rules_.members.TellBy(std::move(tell)); });
}

void ShardImpl::TellPlacesBy(TellPlaces tell) {
  context_.Post([this, tell = std::move(tell)]() mutable { rules_.members.TellPlacesBy(std::move(tell)); });
}

// Also while this replica does not lead: it may a moment later, and then knows its members.
void ShardImpl::Join(GroupMember member) {
  context_.Post([this, member = std::move(member)]() mutable {
    rules_.clients.Beat(member.client, context_.NowMs());
    const bool may_save_nothing = (member.is_broadcast || member.topics.empty()) && member.group != kToolsGroup;
    const std::string group = member.group, client_id = member.client.client_id;
    const index::MayCreate may_create = member.client.may_create;
    if (phase_.ServesGroups()) rules_.filters.Announced(member);
    if (auto* const instance = rules_.consumers.instances().Find(group, BroadcastInstances::IdOf(client_id)))
      instance->has_left = false;
    rules_.members.Join(std::move(member));
    rules_.member_queues.AwaitMembers(group);
    if (phase_ != Phase::kServing) return;
    rules_.definitions.WithGroup(group, may_create,
                                 [this, group, client_id, may_save_nothing](const absl::StatusOr<Group*>& found) {
                                   if (!found.ok() || phase_ != Phase::kServing) return;
                                   if (may_save_nothing) NoteFirstMember(group);
                                   if (const GroupMember* const joined = rules_.members.Find(group, client_id))
                                     rules_.member_queues.SetStartsOf(*joined);
                                 });
  });
}

// A group without any place counts as one that waits for its first consumer (FirstLags). So a group whose members keep
// their offsets themselves gets a place in its retry topic, as other classic groups have.
void ShardImpl::NoteFirstMember(const std::string& group) {
  if (rules_.consumers.HasPlace(group)) return;
  rules_.definitions.WithRetryTopic(group, [this, group](const absl::StatusOr<Topic*>& topic) {
    Group* const found = context_.state.FindGroup(group);
    if (!topic.ok() || found == nullptr || found->deleting || phase_ != Phase::kServing) return;
    for (const auto& queue : rules_.consumers.Ensure(*found, **topic).queues()) rules_.queue_changes.Changed(*queue);
  });
}

void ShardImpl::Leave(uint64_t connection, std::string group, bool said_so) {
  context_.Post([this, connection, group = std::move(group), said_so] {
    for (const GroupMember& left : rules_.members.Leave(connection, group)) {
      rules_.member_queues.Left(left, said_so);
      rules_.filters.Left(left);
      if (auto* const instance =
              rules_.consumers.instances().Find(left.group, BroadcastInstances::IdOf(left.client.client_id)))
        instance->has_left = said_so;
      if (!rules_.members.IsInAnyGroup(left.client.client_id)) rules_.clients.EndBeats(left.client);
    }
  });
}

void ShardImpl::ListMembers(ClientRef client, std::string group, Done<std::vector<std::string>> done) {
  calls_.When(Need::kServe, [this, client = std::move(client), group = std::move(group),
                             done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    std::move(done)(rules_.members.List(group, client.client_id));
  });
}

void ShardImpl::DescribeMembers(std::string group, Done<std::vector<GroupMember>> done) {
  context_.Post([this, group = std::move(group), done = std::move(done)]() mutable {
    std::move(done)(rules_.members.Describe(group));
  });
}

// The group first: its retry topic is made only for one that exists.
void ShardImpl::WhenGroupKnown(const std::string& group, const std::string& topic, index::MayCreate may_create,
                               AutoCreate::UseGroup task) {
  calls_.WhenServed(
      ProgressOf{.group = group, .topic = topic, .by_offset = true},
      [this, group, topic, may_create, task = std::move(task)](const absl::Status& ready, const ProgressOf&) mutable {
        if (!ready.ok()) return std::move(task)(ready);
        if (const absl::Status own = CheckReader(topic, group); !own.ok()) return std::move(task)(own);
        rules_.definitions.WithGroup(
            group, may_create,
            [this, group, topic, task = std::move(task)](const absl::StatusOr<Group*>& found) mutable {
              if (!found.ok()) return std::move(task)(found.status());
              WhenKnown(topic, group, [this, group, task = std::move(task)](const absl::Status& known) mutable {
                if (!known.ok() || !phase_.ServesGroups()) return std::move(task)(known.ok() ? phase_.WhyNot() : known);
                rules_.definitions.WithGroup(group, std::move(task));  // it may have been deleted meanwhile
              });
            });
      });
}

void ShardImpl::TakeQueue(TakeQueueCommand command, Done<int64_t> done) {
  if (command.only_asks) {
    return WhenKnown(command.queue.topic, command.group,
                     [this, command, done = std::move(done)](const absl::Status& ready) mutable {
                       if (!ready.ok() || !phase_.ServesGroups())
                         return std::move(done)(ready.ok() ? phase_.WhyNot() : ready);
                       std::move(done)(rules_.member_queues.Peek(command.group, command.queue, command.client));
                     });
  }
  WhenGroupKnown(command.group, command.queue.topic, command.client.may_create,
                 [this, command, done = std::move(done)](const absl::StatusOr<Group*>& group) mutable {
                   if (!group.ok()) return std::move(done)(group.status());
                   const uint64_t client = rules_.clients.Touch(command.client, context_.NowMs());
                   const Topic* const topic = context_.state.FindTopic(command.queue.topic);
                   Subscription* const popped =
                       topic == nullptr ? nullptr : rules_.consumers.Find(command.group, topic->definition.topic_id);
                   if (popped != nullptr) rules_.retry.StoppedPopping(*popped, client);
                   std::move(done)(rules_.member_queues.Take(**group, command.queue, command.client));
                 });
}

void ShardImpl::SaveOffset(ClientRef client, std::string group, QueueName queue, int64_t offset, DoneStatus done) {
  const std::string topic = queue.topic;
  const index::MayCreate may_create = client.may_create;
  auto save = [this, client = std::move(client), queue = std::move(queue), offset,
               done = std::move(done)](const absl::StatusOr<Group*>& found) mutable {
    // Go's clients say -1 of a queue that they have never read.
    if (!found.ok() || offset < 0) return std::move(done)(found.status());
    const absl::StatusOr<bool> changed = rules_.member_queues.Save(**found, queue, client, offset);
    if (changed.ok()) rules_.pulls.OnOffsetSaved(**FindQueue(context_, queue.topic, queue.queue));
    if (changed.value_or(false) && context_.options.progress_flush_interval <= absl::ZeroDuration())
      return rules_.progress.WhenKept(std::move(done));
    std::move(done)(changed.status());
  };
  WhenGroupKnown(group, topic, may_create, std::move(save));
}

void ShardImpl::EndConsumedElsewhere(ConsumedElsewhere command, Done<GroupPlace> done) {
  const std::string group = command.group, topic = command.queue.topic;
  const index::MayCreate may_create = command.client.may_create;
  auto end = [this, command = std::move(command), done = std::move(done)](const absl::StatusOr<Group*>& found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    const absl::StatusOr<GroupPlace> place = rules_.member_queues.EndConsumedElsewhere(**found, command);
    if (!place.ok() || !place->was_moved || context_.options.progress_flush_interval > absl::ZeroDuration())
      return std::move(done)(place);
    rules_.progress.WhenKept([place, done = std::move(done)](const absl::Status& kept) mutable {
      std::move(done)(kept.ok() ? place : kept);
    });
  };
  WhenGroupKnown(group, topic, may_create, std::move(end));
}

void ShardImpl::LockQueues(ClientRef client, std::string group, std::vector<QueueName> queues,
                           Done<std::vector<QueueName>> done) {
  calls_.When(Need::kServe, [this, client = std::move(client), group = std::move(group), queues = std::move(queues),
                             done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.definitions.WithGroup(
        group, client.may_create,
        [this, client, queues = std::move(queues), done = std::move(done)](absl::StatusOr<Group*> found) mutable {
          if (!found.ok()) return std::move(done)(found.status());
          std::vector<QueueName> locked;
          for (QueueName& queue : queues) {
            if (!CheckReader(queue.topic, (*found)->definition.name).ok() ||
                !rules_.member_queues.Lock(**found, queue, client))
              continue;
            rules_.moves.OnLock(*context_.state.FindTopic(queue.topic));
            locked.push_back(std::move(queue));
          }
          rules_.member_queues.WhenKept(
              [locked = std::move(locked), done = std::move(done)](const absl::Status& kept) mutable {
                if (!kept.ok()) return std::move(done)(kept);
                std::move(done)(std::move(locked));
              });
        });
  });
}

void ShardImpl::UnlockQueues(ClientRef client, std::string group, std::vector<QueueName> queues) {
  context_.Post([this, client = std::move(client), group = std::move(group), queues = std::move(queues)] {
    for (const QueueName& queue : queues) rules_.member_queues.Unlock(group, queue, client);
  });
}

void ShardImpl::SendBack(FailedMessage message, DoneStatus done) {
  calls_.When(Need::kServe, [this, message = std::move(message),
                             done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.definitions.WithGroup(message.group, message.client.may_create,
                                 [this, message, done = std::move(done)](const absl::StatusOr<Group*>& group) mutable {
                                   if (!group.ok()) return std::move(done)(group.status());
                                   rules_.failed_messages.SendBack(std::move(message), std::move(done));
                                 });
  });
}

void ShardImpl::SendBack(FailedCopy copy, DoneStatus done) {
  const uint64_t bytes = copy.record.size();
  const std::string group = copy.group;
  const index::MayCreate may_create = copy.client.may_create;
  auto find = [this, copy = std::move(copy), done = std::move(done)](const absl::Status& ready) mutable {
    const absl::StatusOr<MessageView> view = ready.ok() ? ParseMessageRecord(copy.record) : ready;
    if (!view.ok()) return std::move(done)(view.status());
    FindCommand command;
    command.message_id = std::string(view->message_id);
    // The search serves only the balance and the trace, so the copy is stored also if it fails.
    rules_.lookups.Find(std::move(command), [this, copy = std::move(copy),
                                             done = std::move(done)](const absl::StatusOr<FindOutcome>& found) mutable {
      if (phase_ != Phase::kServing) return std::move(done)(phase_.WhyNot());
      rules_.failed_messages.SendBack(std::move(copy), found.value_or(FindOutcome()).messages, std::move(done));
    });
  };
  auto with_group = [this, group, may_create, find = std::move(find)](const absl::Status& ready) mutable {
    if (!ready.ok()) return find(ready);
    rules_.definitions.WithGroup(
        group, may_create,
        [find = std::move(find)](const absl::StatusOr<Group*>& found) mutable { find(found.status()); });
  };
  calls_.When(Need::kServe, std::move(with_group), bytes);
}

absl::Status ShardImpl::CheckReader(std::string_view topic, std::string_view group) {
  if (!topic.starts_with(kRetryPrefix) || topic.substr(kRetryPrefix.size()) == group) return absl::OkStatus();
  return errors::Forbidden(absl::StrCat("topic '", topic, "' holds the retries of another group than '", group, "'"));
}

}  // namespace fulmar::broker
