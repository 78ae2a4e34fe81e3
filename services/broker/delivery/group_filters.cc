#include "services/broker/delivery/group_filters.h"

#include <algorithm>
#include <iterator>
#include <optional>

#include "absl/container/btree_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/members/member_differences.h"
#include "services/common/base/error_fields.h"
#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"
#include "services/common/encoding/shell_word.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

using MemberKind = Takers::Member::Kind;

constexpr int64_t kSweepMs = 1000;
constexpr int64_t kDoubtLastsMs = 3 * kSweepMs;  // after the last sweep that has found a silent client
constexpr size_t kMaxPromised = 16384;

Takers::Member AsClassic(const ClientRef& client) {
  return {.kind = MemberKind::kClassic, .client = ClientHash(client.client_id)};
}

// A receiver that has only named its filter in its settings. It leaves with its client, as other receivers do.
Takers::Member AsPromised(uint64_t client) { return {.client = client, .is_promised = true}; }

void WarnOfOtherFilter(Subscription& subscription, const Filter& filter, std::string_view client_id) {
  for (const Takers::Taker& other : subscription.takers.all()) {
    if (!other.IsOfGroup() || other.filter == filter) continue;
    FULMAR_LOG_EVERY(
        absl::Seconds(10), kWarn, "filters_of_group_differ",
        {{"topic", subscription.topic_name()},
         {"group", subscription.group_name()},
         {"client", std::string(client_id)},
         {"filter", filter.ToString()},
         {"other", other.filter.ToString()},
         {"effect",
          "each message goes to a consumer that wants it; messages that only departed consumers wanted stay in the "
          "lag for a while"}});
    return;
  }
}

// A member that takes so much takes everything. Its streams and its official calls then count as one filter.
constexpr uint64_t kBeyondAnyMessage = 128 << 20;

absl::Status RefuseFilter(const Subscription& subscription, std::string_view client_id) {
  const absl::Status why = errors::TooManyRequests(
      absl::StrCat("the members of group '", subscription.group_name(), "' already have ", Takers::kMaxTakers,
                   " different filters in topic '", subscription.topic_name(),
                   "', which is the limit; give each filter a group of its own, or end those without members with "
                   "`fulmarctl subscription update --from-members`"));
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "filter_refused", {{"client", std::string(client_id)}, {"error", why}});
  return WithReason(why, Reason::kTooManyFilters);
}

// Says that the group skips messages that a guest asks for, with the command that adds its filter to the group's.
std::string WhatGuestMisses(Subscription& subscription, const Filter& own) {
  std::vector<Filter> filters;
  for (const Takers::Taker& taker : subscription.takers.all()) {
    if (taker.IsOfGroup() && !std::ranges::contains(filters, taker.filter)) filters.push_back(taker.filter);
  }
  filters.push_back(own);
  if (own.takes_all()) filters = {own};
  std::vector<std::string> tags, conditions;
  for (const Filter& filter : filters)
    (filter.kind() == FilterKind::kSql ? conditions : tags).push_back(filter.ToString());
  std::string command = absl::StrCat("fulmarctl subscription update ", common::ShellWord(subscription.group_name()),
                                     " ", common::ShellWord(subscription.topic_name()));
  if (!tags.empty()) absl::StrAppend(&command, " --tag ", common::ShellWord(absl::StrJoin(tags, " || ")));
  if (!conditions.empty())
    absl::StrAppend(&command, " --sql ",
                    common::ShellWord(absl::StrCat("(", absl::StrJoin(conditions, ") OR ("), ")")));
  return absl::StrCat("group '", subscription.group_name(), "' skips the messages of topic '",
                      subscription.topic_name(), "' that none of its filters takes, and this command does not get ",
                      "those. If it needs them, give it a group of its own, or run `", command, "`");
}

bool AsksBeyondGroup(const Subscription& subscription, const ReceiveCommand& command) {
  return command.client.guest != ClientRef::Guest::kNo && SharesMessages(subscription) &&
         subscription.takers.heard() > 0 && subscription.takers.Beyond(command.filter);
}

// Only tags show for certain that the script would miss messages.
absl::Status CheckTagsOfScript(Subscription& subscription, const ReceiveCommand& command) {
  if (command.client.guest != ClientRef::Guest::kConsumes || !AsksBeyondGroup(subscription, command) ||
      command.filter.kind() == FilterKind::kSql || subscription.takers.HasSqlFilter())
    return absl::OkStatus();
  return errors::PreconditionFailed(WhatGuestMisses(subscription, command.filter));
}

// Who has entered a filter into the stored subscription.
struct Holders {
  bool this_shard = false, others = false;
  bool departed = false;  // a shard that no longer has the topic
};

Holders WhoEntered(const index::SubscribedFilter& filter, const std::string& own, const index::TopicDefinition& topic) {
  Holders holders;
  for (const std::string& shard : filter.shards)
    (shard == own ? holders.this_shard : index::IsHeldBy(topic, shard) ? holders.others : holders.departed) = true;
  return holders;
}

// The next leader must know who wants what, from a whole copy of the first queue's progress. Null: writing a first one
// would settle where the group starts.
SubscribedQueue* KeeperOfFilters(Subscription& subscription) {
  if (subscription.queues().empty() || !subscription.queues().first().writes.is_worth_keeping()) return nullptr;
  subscription.queues().first().writes.MakeNextCopyWhole();
  return &subscription.queues().first();
}

// A member that reads by offset never looks at what was left for it.
void ForgetFinished(Subscription& subscription) {
  for (Takers::Taker& taker : subscription.takers.all()) {
    for (auto first = taker.left.begin(); first != taker.left.end();) {
      const int32_t queue = first->first.first;
      const int64_t cursor = subscription.queues().At(queue).progress.cursor();
      taker.left.erase(first, taker.left.lower_bound({queue, cursor}));
      first = taker.left.lower_bound({queue + 1, 0});
    }
  }
}

}  // namespace

absl::Status AwaitFilterOfHeartbeat(std::string_view group) {
  absl::Status wait = errors::TooManyRequests(
      absl::StrCat("this member of group '", group, "' may have an SQL filter, which comes with its next heartbeat"));
  wait.SetPayload(kReasonFieldOfClassic, absl::Cord("routine"));  // it ends by itself, so it counts as no refusal
  return wait;
}

absl::Status WhyNothingCame(Subscription* subscription, const ReceiveCommand& command) {
  const auto has_skipped = [](const auto& queue) { return queue->skipped.has_skipped(); };
  if (subscription == nullptr || !AsksBeyondGroup(*subscription, command) ||
      std::ranges::none_of(subscription->queues(), has_skipped))
    return errors::MessageNotFound("no new message");
  return WithReason(errors::MessageNotFound(WhatGuestMisses(*subscription, command.filter)), Reason::kSkippedByGroup);
}

// ---- who comes

absl::StatusOr<uint64_t> GroupFilters::Ask(Subscription& subscription, const WaitingReceive& receive) {
  const ReceiveCommand& command = receive.command;
  AddEarlierMembers(subscription);
  Takers::Member member{.client = receive.client, .has_no_session = command.client.has_no_session};
  if (command.stream != 0)
    member = {MemberKind::kStream, ClientHash(command.client.client_id, command.client.nonce), command.stream};
  FULMAR_RETURN_IF_ERROR(CheckTagsOfScript(subscription, command));
  const bool is_guest = IsGuest(subscription, command);
  Wish wish{.filter = command.filter,
            .max_bytes = command.max_bytes < kBeyondAnyMessage ? command.max_bytes : 0,
            .member = member,
            .client_id = command.client.client_id,
            .until_ms = receive.deadline_ms + (is_guest ? kSweepMs : MemoryMs()),
            .replaces = AsPromised(receive.client)};
  if (is_guest) return AddGuest(subscription, wish);
  if (command.client.has_no_session && SharesMessages(subscription)) wish.until_ms = Takers::kUntilRevoked;
  return Add(subscription, wish);
}

// A script that consumes by the subscription's only filter is a member, so that it skips the other messages.
bool GroupFilters::IsGuest(Subscription& subscription, const ReceiveCommand& command) const {
  if (command.client.guest == ClientRef::Guest::kNo || !SharesMessages(subscription)) return false;
  const auto differs = [&command](const Takers::Taker& taker) {
    return taker.IsOfGroup() && !(taker.filter == command.filter);
  };
  return command.client.guest == ClientRef::Guest::kLooks || subscription.takers.heard() == 0 ||
         std::ranges::any_of(subscription.takers.all(), differs);
}

absl::StatusOr<uint64_t> GroupFilters::AddGuest(Subscription& subscription, const Wish& wish) {
  Takers& takers = subscription.takers;
  PauseIfIdle(subscription);
  const uint64_t before = takers.version();
  Takers::Taker* const taker = takers.FindOrAddGuest(wish.filter, wish.max_bytes);
  if (taker == nullptr) return RefuseFilter(subscription, wish.client_id);
  taker->CountUntil(wish.until_ms);
  const uint64_t id = taker->id;
  const bool is_new = takers.version() != before;
  if (takers.MustSkipNothing(*taker)) takers.ExpectOthers(Takers::From::kEarlierLeader, /*until_ms=*/0);
  swept_.insert(subscription.id);
  if (is_new && !takers.alike()) LookAgain(subscription, {});
  return id;
}

absl::Status GroupFilters::Ask(Subscription& subscription, const PullCommand& pull) {
  if (subscription.instance != nullptr && KnownFilterOf(pull) != nullptr) SetOnlyFilter(subscription, pull.filter);
  if (!SharesMessages(subscription)) return absl::OkStatus();
  AddEarlierMembers(subscription);
  const std::string& client_id = pull.client.client_id;
  if (pull.filter_is == PullCommand::FilterIs::kOfMember && members_.Find(pull.group, client_id) != nullptr)
    return Add(subscription, {.filter = pull.filter, .member = AsClassic(pull.client), .client_id = client_id})
        .status();
  PauseIfIdle(subscription);
  subscription.takers.ran_until_ms_ = context_.NowMs();
  CountAsRead(subscription);
  EndUnused(subscription);
  if (KnownFilterOf(pull) == nullptr && subscription.takers.HasSqlFilter()) return AwaitFilterOfHeartbeat(pull.group);
  return absl::OkStatus();
}

void GroupFilters::SetOnlyFilter(Subscription& subscription, const Filter& filter) {
  if (subscription.takers.Find(filter, 0) == nullptr) {
    subscription.takers.all().clear();
    subscription.takers.Add(filter, 0);
  }
  catch_up_.Follow(subscription);
}

void GroupFilters::Promised(Promise promise, const Filter& filter, Subscription* subscription) {
  if (subscription != nullptr) {
    AddEarlierMembers(*subscription);
    return AddPromised(*subscription, promise, filter);
  }
  if (promised_.size() < kMaxPromised) promised_.insert_or_assign(std::move(promise), filter);
}

// The member's receives are told of a filter that is one too many.
void GroupFilters::AddPromised(Subscription& subscription, const Promise& promise, const Filter& filter) {
  if (!SharesMessages(subscription) || !clients_.IsIn(promise.client, promise.group)) return;
  const Takers::Member member = AsPromised(promise.client);
  const auto has_asked = [&](const Takers::Member& one) {
    if (one.kind == MemberKind::kStream) return clients_.NumberOf(one.client) == promise.client;
    return one == Takers::Member{.client = promise.client};
  };
  std::optional<uint64_t> max_bytes;  // which settings do not say, and which must not make it differ from its like
  for (const Takers::Taker& taker : subscription.takers.all()) {
    if (std::ranges::any_of(taker.members, has_asked)) return;
    if (taker.IsOfGroup() && taker.filter == filter) max_bytes = taker.max_bytes;
  }
  const std::string client_id = clients_.IdOf(promise.client);
  Add(subscription, {.filter = filter, .max_bytes = max_bytes.value_or(0), .member = member, .client_id = client_id})
      .IgnoreError();
}

void GroupFilters::Announced(const GroupMember& member) {
  const Group* const group = context_.state.FindGroup(member.group);
  if (group == nullptr || group->definition.mode == index::ConsumeMode::kBroadcast || member.is_broadcast) return;
  absl::btree_map<std::string_view, const GroupMember::Topic*> named;
  for (const GroupMember::Topic& topic : member.topics) named[topic.name] = &topic;
  const Takers::Member classic = AsClassic(member.client), popping{.client = clients_.NumberOf(classic.client)};
  const int64_t until_ms = context_.NowMs() + MemoryMs();
  consumers_.ForEachOfGroup(member.group, [&](Subscription& subscription) {
    subscription.takers.Leave(popping, until_ms);  // its heartbeats say the same, and also when that ends
    const auto topic = named.find(subscription.topic_name());
    if (topic == named.end()) subscription.takers.Leave(classic, until_ms);
    if (topic != named.end()) AddAnnounced(subscription, member, *topic->second);
  });
}

void GroupFilters::FollowOnce(Subscription& subscription) {
  if (!subscription.takers.follows_stored_) Follow(subscription);
}

void GroupFilters::Follow(Subscription& subscription) {
  Takers& takers = subscription.takers;
  takers.follows_stored_ = true;
  const index::TopicDefinition& topic = subscription.topic->definition;
  const auto* const stored = context_.state.subscriptions().FindLive(subscription.group->definition, topic.topic_id);
  if (stored == nullptr || !SharesMessages(subscription)) return;
  takers.KnowOtherShards();
  const size_t before = takers.all().size();
  absl::btree_set<uint64_t> elsewhere;
  std::vector<Filter> declared;
  for (const index::SubscribedFilter& one : stored->filters) {
    const absl::StatusOr<Filter> filter =
        compiled_.Get(one.wish.sql ? FilterKind::kSql : FilterKind::kClassicTag, one.wish.expression);
    if (!filter.ok()) continue;
    if (one.is_declared) declared.push_back(*filter);
    Takers::Taker* taker = takers.Find(*filter, one.wish.max_bytes);
    const Holders of = WhoEntered(one, context_.options.name, topic);
    // The members of an earlier leader, and those of a shard that has left the topic, are on their way here.
    const bool inherits = (of.this_shard && !takers.has_ended_one_) ||
                          (of.departed && !of.others && (!takers.has_ended_one_ || (taker && taker->elsewhere)));
    if (!inherits && !of.others) continue;
    if (taker == nullptr) (taker = &takers.Add(*filter, one.wish.max_bytes))->here = false;
    if (inherits && !std::exchange(taker->here, true)) {
      taker->until_ms = context_.NowMs() + MemoryMs();
      taker->inherited_until_ms = context_.NowMs() + absl::ToInt64Milliseconds(context_.options.auto_renew_limit);
    }
    if (of.others) elsewhere.insert(taker->id);
  }
  for (Takers::Taker& taker : takers.all()) taker.elsewhere = elsewhere.contains(taker.id);
  takers.Declare(std::move(declared));
  if (takers.filters_set_ && stored->filters_set > *takers.filters_set_) takers.RevokeAll();
  takers.filters_set_ = stored->filters_set;
  const bool has_new = takers.all().size() > before;
  EndUnused(subscription);
  if (has_new && !takers.alike()) LookAgain(subscription, {});  // the stored subscription tells the next leader, too
  catch_up_.Follow(subscription);
}

void GroupFilters::AddEarlierMembers(Subscription& subscription) {
  FollowOnce(subscription);
  if (std::exchange(subscription.takers.has_earlier_members_, true) || !SharesMessages(subscription)) return;
  members_.ForEachOf(subscription.group_name(), [&](const GroupMember& member) {
    for (const GroupMember::Topic& topic : member.topics) {
      if (topic.name == subscription.topic_name()) AddAnnounced(subscription, member, topic);
    }
  });
  const Promise first{std::string(subscription.group_name()), std::string(subscription.topic_name())};
  for (auto it = promised_.lower_bound(first);
       it != promised_.end() && it->first.group == first.group && it->first.topic == first.topic;
       it = promised_.erase(it))
    AddPromised(subscription, it->first, it->second);
}

// The member's pulls are told of a filter that is wrong or one too many.
void GroupFilters::AddAnnounced(Subscription& subscription, const GroupMember& member,
                                const GroupMember::Topic& topic) {
  if (member.is_broadcast || !SharesMessages(subscription)) return;
  const absl::StatusOr<Filter> filter =
      compiled_.Get(topic.is_sql ? FilterKind::kSql : FilterKind::kClassicTag, topic.filter);
  if (!filter.ok() || (member.may_filter_in_pulls && filter->takes_all())) return;
  Add(subscription, {.filter = *filter, .member = AsClassic(member.client), .client_id = member.client.client_id})
      .IgnoreError();
}

absl::StatusOr<uint64_t> GroupFilters::Add(Subscription& subscription, const Wish& wish) {
  Takers& takers = subscription.takers;
  const bool is_first = PauseIfIdle(subscription);
  takers.ran_until_ms_ = context_.NowMs();
  if (wish.replaces) takers.Leave(*wish.replaces, /*until_ms=*/0);
  Takers::Taker* taker = takers.Find(wish.filter, wish.max_bytes);
  const bool is_new = taker == nullptr;
  if (is_new) {
    if (takers.heard() >= Takers::kMaxTakers) {
      CountAsRead(subscription);  // so the filters without members end, if it goes on asking
      EndUnused(subscription);
    }
    if (takers.heard() >= Takers::kMaxTakers) return RefuseFilter(subscription, wish.client_id);
    taker = &takers.Add(wish.filter, wish.max_bytes);
  }
  takers.Join(*taker, wish.member);
  if (wish.member.has_no_session) CountAsRead(subscription);
  if (wish.until_ms == Takers::kUntilRevoked && taker->until_ms != wish.until_ms) {
    if (SubscribedQueue* const first = KeeperOfFilters(subscription)) changes_.Changed(*first);
  }
  taker->CountUntil(wish.until_ms);
  const uint64_t id = taker->id;
  if (std::exchange(takers.changed_here_, false)) report_(subscription);
  const bool has_others = !takers.alike();
  if (has_others) EndUnused(subscription);
  catch_up_.Follow(subscription);
  if (!has_others) return id;
  if (is_new || is_first) LookAgain(subscription, {});
  if (is_new) {
    if (SubscribedQueue* const first = KeeperOfFilters(subscription)) changes_.Changed(*first);
    WarnOfOtherFilter(subscription, wish.filter, wish.client_id);
  }
  return id;
}

// ---- who goes

void GroupFilters::Left(const GroupMember& member) {
  consumers_.ForEachOfGroup(member.group, [&](Subscription& subscription) {
    subscription.takers.Leave(AsClassic(member.client), context_.NowMs() + MemoryMs());
  });
}

void GroupFilters::StreamEnded(const StreamRef& stream) {
  const Takers::Member member{MemberKind::kStream, ClientHash(stream.client.client_id, stream.client.nonce), stream.id};
  const int64_t until_ms = context_.NowMs() + MemoryMs();
  consumers_.ForEachOfGroup(stream.group,
                            [&](Subscription& subscription) { subscription.takers.Leave(member, until_ms); });
}

void GroupFilters::ClientsGone(const std::vector<uint64_t>& clients, std::string_view group, absl::Duration silent) {
  if (clients.empty()) return;
  const int64_t until_ms = context_.NowMs() - absl::ToInt64Milliseconds(silent) + MemoryMs();
  auto leave = [this, clients, until_ms](Subscription& subscription) {
    const auto is_gone = [&clients](const Takers::Member& member) {
      return member.kind == MemberKind::kReceiver && std::binary_search(clients.begin(), clients.end(), member.client);
    };
    subscription.takers.LeaveIf(is_gone, until_ms);
  };
  if (group.empty()) return consumers_.ForEachInSlices(std::move(leave));
  consumers_.ForEachOfGroup(group, leave);
}

void GroupFilters::CountAsRead(Subscription& subscription) {
  subscription.takers.is_read_until_ms_ = context_.NowMs() + times::kNextCallMs;
}

bool GroupFilters::PauseIfIdle(Subscription& subscription) {
  const int64_t now_ms = context_.NowMs();
  if (now_ms >= subscription.takers.is_read_until_ms_) subscription.takers.is_read_until_ms_ = 0;
  if (subscription.takers.HasMember() || !SharesMessages(subscription)) return false;
  // The last member may have been gone since its last call, so single calls add up to nothing.
  const int64_t since_ms = std::exchange(subscription.takers.ran_until_ms_, now_ms);
  for (Takers::Taker& taker : subscription.takers.all()) {
    const int64_t left_ms = std::max<int64_t>(std::min(taker.until_ms - since_ms, MemoryMs()), 1);
    if (taker.Lasts() && taker.here) taker.CountUntil(now_ms + left_ms);
  }
  return true;
}

void GroupFilters::Sweep() {
  absl::erase_if(promised_, [this](const auto& one) { return !clients_.IsIn(one.first.client, one.first.group); });
  const absl::btree_set<uint64_t> ids = std::exchange(swept_, {});  // after a change of leader: all
  consumers_.ForEachInSlices(std::vector(ids.begin(), ids.end()), [this](Subscription& subscription) {
    EndUnused(subscription);
    ForgetFinished(subscription);
  });
  catch_up_.Sweep();
}

void GroupFilters::AwaitSilentClients() {
  consumers_.ForEachInSlices([this](Subscription& subscription) {
    if (!SharesMessages(subscription) || !subscription.takers.MaySkip()) return;
    if (index::HoldersOf(subscription.topic->definition).size() < 2 || !HasSilentClient(subscription)) return;
    subscription.takers.ExpectOthers(Takers::From::kOtherShard, context_.NowMs() + kDoubtLastsMs);
    for (Takers::Taker& taker : subscription.takers.all()) taker.is_stored = false;
    swept_.insert(subscription.id);
    FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "filters_in_doubt",
                     {{"topic", subscription.topic_name()},
                      {"group", subscription.group_name()},
                      {"effect",
                       "a client of the group has not asked this shard, and the offset service cannot say what it "
                       "takes; messages that no other member takes wait meanwhile"}});
  });
}

void GroupFilters::EndUnused(Subscription& subscription) {
  const int64_t now_ms = context_.NowMs();
  const bool is_idle = PauseIfIdle(subscription);
  for (Takers::Taker& taker : subscription.takers.all()) {
    if (!taker.here || !taker.members.empty() || now_ms >= taker.inherited_until_ms) continue;
    // Nothing says when that member leaves, so its time afterwards begins anew every second.
    const int64_t afterwards_ms = taker.Lasts() ? MemoryMs() : kDoubtLastsMs;
    const bool was_just_renewed = taker.until_ms > now_ms + std::max<int64_t>(afterwards_ms - kSweepMs, 0);
    if (!was_just_renewed && HasSilentClient(subscription, &taker)) taker.until_ms = now_ms + afterwards_ms;
  }
  std::vector<Takers::Taker> ended = subscription.takers.RemoveEnded(now_ms);
  const bool one_may_end = !std::ranges::all_of(subscription.takers.all(), &Takers::Taker::Lasts);
  if (one_may_end || (!is_idle && !subscription.takers.alike())) swept_.insert(subscription.id);
  if (std::exchange(subscription.takers.changed_here_, false)) report_(subscription);
  if (ended.empty()) return;
  for (const Takers::Taker& taker : ended) {
    if (!taker.IsOfGroup() || subscription.takers.heard() == 0) continue;
    const std::optional<Filter> rest = subscription.takers.Beyond(taker.filter);
    if (!rest) continue;
    if (!taker.is_revoked) AwaitReturn(subscription, *rest);
    FULMAR_LOG(kInfo, "filter_ended",
               {{"topic", subscription.topic_name()},
                {"group", subscription.group_name()},
                {"filter", taker.filter.ToString()},
                {"effect", "no member has this filter any more, so messages that only it takes are skipped"}});
  }
  const bool was_written = std::ranges::any_of(ended, [](const Takers::Taker& taker) { return taker.IsOfGroup(); });
  LookAgain(subscription, std::move(ended));
  // After a change of leader, this comes to all groups at once.
  if (SubscribedQueue* const first = was_written ? KeeperOfFilters(subscription) : nullptr)
    changes_.ChangedInBackground(*first);
}

void GroupFilters::AwaitReturn(Subscription& subscription, const Filter& filter) {
  for (const auto& queue : consumers_.AllQueuesOf(subscription)) {
    queue->skipped.NoteEnded(filter, context_.env.clock.Now());
    if (queue->writes.is_worth_keeping()) changes_.ChangedInBackground(*queue);
  }
}

bool GroupFilters::HasSilentClient(Subscription& subscription, const Takers::Taker* taker) const {
  absl::btree_set<uint64_t> heard;  // ClientTable's numbers
  for (const Takers::Taker& each : subscription.takers.all()) {
    for (const Takers::Member& member : each.members) {
      if (!member.is_promised) heard.insert(NumberOf(member, clients_));
    }
  }
  const std::vector<uint64_t> members = clients_.NumbersOf(subscription.group_name());
  common::CountVisits(members.size());
  const bool must_be_there = taker != nullptr && taker->is_revoked;
  return std::ranges::any_of(members, [&](uint64_t number) {
    return !heard.contains(number) && !clients_.IsGuest(number) &&
           !(must_be_there && clients_.PresenceOf(number) == Presence::kHungUp);
  });
}

// ---- what follows

void GroupFilters::LookAgain(Subscription& subscription, std::vector<Takers::Taker> ended) {
  for (Takers::Taker& taker : ended) Reopen(subscription, taker);
  for (Takers::Taker& taker : subscription.takers.all()) Reopen(subscription, taker);
  for (auto& queue : subscription.queues()) queue->progress.LookAgain();
  wake_(subscription);
}

void GroupFilters::Reopen(Subscription& subscription, Takers::Taker& taker) {
  const int64_t now_ms = context_.NowMs();
  for (const auto& [place, hold] : std::exchange(taker.left, {})) {
    SubscribedQueue& queue = subscription.queues().At(place.first);
    if (!queue.progress.IsWaiting(place.second, hold)) continue;
    queue.progress.Hold(place.second);
    queue.progress.Release(place.second, now_ms, now_ms, GroupQueue::OldHandle::kKeep);
    changes_.Changed(queue);
  }
}

}  // namespace fulmar::broker
