#include "services/broker/delivery/channel_subscriptions.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/base/name_changes.h"
#include "services/broker/base/slices.h"
#include "services/broker/groups/starts/channel_start.h"
#include "services/common/base/errors.h"
#include "services/common/base/history.h"
#include "services/common/base/status.h"
#include "services/index/deleted.h"

namespace fulmar::broker {
namespace {

using ChannelAction = SubscribeChannelsCommand::Action;

// An idle one with a name of 64 bytes, in ChannelQueue and ChannelMembers.
constexpr size_t kBytesOfSubscription = 320;
constexpr size_t kMostMovedAtOnce = 100;  // Each takes some look-ups.
constexpr size_t kMostWaitingCalls = 1000;
// By then, every living client has connected again and has sent a list.
constexpr int64_t kDoubtMs = times::kReconnectsMs + times::kNextCallMs;

absl::Status CheckSubscribing(const SubscribeChannelsCommand& command) {
  const size_t channels = command.channels.size();
  if (channels > index::kMaxChannelsOfClient)
    return errors::LiteSubscriptionQuotaExceeded(
        absl::StrCat("the request names ", channels, " channels, and a client may have ", index::kMaxChannelsOfClient));
  for (const std::string& name : command.channels) FULMAR_RETURN_IF_ERROR(index::CheckChannelName(name));
  if (command.start.at == ChannelStart::At::kPosition) return absl::OkStatus();
  if (command.action != ChannelAction::kAdd)
    return errors::BadRequest("a start can be given only when channels are added");
  if (channels > kMostMovedAtOnce)
    return errors::BadRequest(absl::StrCat("the request gives a start to ", channels, " channels; at most ",
                                           kMostMovedAtOnce, " are possible at once"));
  return CheckChannelStart(command.start);
}

std::string KeyOfSubscriber(const Subscription& place, uint64_t client, std::string_view channel) {
  return EncodeChannelKey(
      {ChannelKey::Kind::kSubscriber, place.topic_id, index::IdOf(place.group->definition), client, channel});
}

}  // namespace

// What one request does.
struct ChannelSubscriptions::Change {
  uint64_t client = 0;
  bool is_partial = false;
  absl::btree_map<uint64_t, std::string_view> added;
  size_t confirmed = 0;                                      // so many of those were unconfirmed
  std::vector<std::pair<uint64_t, uint64_t>> removed;        // client and channel
  absl::btree_map<uint64_t, std::vector<std::string>> lost;  // by the client that is to be told
  std::vector<uint64_t> unlisted;                            // channels of this client that its list lacks
  std::vector<uint64_t> unreserved;
  absl::btree_map<uint64_t, int64_t> moves;
};

absl::StatusOr<Topic*> FindLiteTopic(ShardState& state, const std::string& name) {
  Topic* const topic = state.FindTopic(name);
  if (topic == nullptr || topic->deleting)
    return errors::TopicNotFound(absl::StrCat(
        "topic '", name, "' does not exist; create it with `fulmarctl topic create ", name, " --type lite`"));
  if (topic->definition.type != index::TopicType::kLite)
    return errors::IllegalTopic(absl::StrCat("topic '", name,
                                             "' has no channels; while it is empty, `fulmarctl topic update ", name,
                                             " --type lite` changes that"));
  return topic;
}

ChannelSubscriptions::ChannelSubscriptions(ShardContext& context, Rules rules,
                                           absl::AnyInvocable<void(Subscription&)> wake)
    : context_(context), rules_(rules), wake_(std::move(wake)) {
  rules_.consumers.OnSelectsChannels([this](Subscription& place) {
    // A new leader makes its places before any definition changes. So this one is new, or is back after a break.
    place.channels()->trusts_rows = std::max(place.group->copy, place.topic->copy) < context_.leads_from;
    if (!place.channels()->trusts_rows || TimeSinceRestore(context_) < absl::Milliseconds(kDoubtMs))
      BeginDoubt(*place.channels());
    Recount(place);
    wake_(place);
  });
}

void ChannelSubscriptions::BeginDoubt(ChannelReaders& readers) const {
  if (!readers.doubt) readers.doubt = {.until_ms = context_.NowMs() + kDoubtMs};
}

Subscription* ChannelSubscriptions::Find(uint64_t id) {
  Subscription* const place = rules_.consumers.Find(id);
  return place != nullptr && place->channels() != nullptr ? place : nullptr;
}

ChannelQueue& ChannelSubscriptions::QueueOf(Subscription& place, uint64_t channel) {
  return *rules_.consumers.QueueOf(place, place.HomeOf(channel)).progress.channels();
}

void ChannelSubscriptions::Recount(const Subscription& place) {
  const size_t now = place.channels()->members.size() + place.channels()->members.reservations();
  subscriptions_ += now;
  subscriptions_ -= std::exchange(places_[{place.topic_id, place.id}], now);
}

// ---- requests

void ChannelSubscriptions::Subscribe(SubscribeChannelsCommand command, DoneStatus done) {
  if (absl::Status valid = CheckSubscribing(command); !valid.ok()) return std::move(done)(std::move(valid));
  const std::string topic = command.topic;
  AutoCreate::UseTopic with_topic =
      [this, call = Call{std::move(command), std::move(done)}](const absl::StatusOr<Topic*>& fetched) mutable {
        if (!fetched.ok()) return std::move(call.done)(fetched.status());
        if (const auto lite = FindLiteTopic(context_.state, call.command.topic); !lite.ok())
          return std::move(call.done)(lite.status());
        const std::string group = call.command.group;
        const index::MayCreate may_create = call.command.client.may_create;
        rules_.definitions.WithGroup(group, may_create,
                                     [this, call = std::move(call)](const absl::StatusOr<Group*>& found) mutable {
                                       found.ok() ? Answer(std::move(call)) : std::move(call.done)(found.status());
                                     });
      };
  if (Topic* const known = context_.state.FindTopic(topic)) return std::move(with_topic)(known);
  rules_.definitions.WithCurrentTopic(topic, std::move(with_topic));
}

absl::StatusOr<Subscription*> ChannelSubscriptions::PlaceOf(const SubscribeChannelsCommand& command) {
  FULMAR_ASSIGN_OR_RETURN(Topic* const topic, FindLiteTopic(context_.state, command.topic));
  Group* const group = context_.state.FindGroup(command.group);
  if (group == nullptr || group->deleting)
    return errors::ConsumerGroupNotFound(absl::StrCat("group '", command.group, "' was deleted"));
  rules_.clients.JoinGroup(rules_.clients.Touch(command.client, context_.NowMs()), command.group);
  if (index::SelectsChannels(group->definition, topic->definition))
    return rules_.consumers.Enter(*group, *topic, command.client);
  if (command.action != ChannelAction::kAdd) return static_cast<Subscription*>(nullptr);
  return errors::IllegalConsumerGroup(absl::StrCat(
      "group '", command.group,
      "' gets all channels, so its members cannot choose; use a group with `--channels shared` or `exclusive`"));
}

void ChannelSubscriptions::Answer(Call call) {
  const absl::StatusOr<Subscription*> entered = PlaceOf(call.command);
  if (!entered.ok() || *entered == nullptr) return std::move(call.done)(entered.status());
  Subscription& place = **entered;
  if (place.channels()->loads_from) {
    if (waiting_.size() < kMostWaitingCalls) return waiting_.push_back(std::move(call));
    return std::move(call.done)(errors::TooManyRequests("the shard is still loading the subscribers of channels"));
  }
  const absl::StatusOr<Change> change = Plan(place, call.command);
  change.ok() ? Apply(place, *change, std::move(call.done)) : std::move(call.done)(change.status());
}

void ChannelSubscriptions::AnswerWaiting() {
  for (Call& call : std::exchange(waiting_, {})) Answer(std::move(call));
}

void ChannelSubscriptions::Stop(const absl::Status& why) {
  for (Call& call : std::exchange(waiting_, {})) std::move(call.done)(why);
}

absl::StatusOr<ChannelSubscriptions::Change> ChannelSubscriptions::Plan(Subscription& place,
                                                                        const SubscribeChannelsCommand& command) {
  const ChannelMembers& members = place.channels()->members;
  const bool is_exclusive = place.group->definition.channels == index::ChannelMode::kExclusive;
  const bool is_list = command.action == ChannelAction::kReplace,
             adds = is_list || command.action == ChannelAction::kAdd;
  Change change;
  const uint64_t client = change.client = ClientHash(command.client.client_id, command.client.nonce);
  change.is_partial = !is_list && command.action != ChannelAction::kRemoveAll;

  absl::btree_map<uint64_t, std::string_view> named;
  for (const std::string& name : command.channels) {
    const uint64_t channel = MessageGroupHash(name);
    std::string_view known = QueueOf(place, channel).NameOf(channel);
    if (known.empty() || known == name) known = named.try_emplace(channel, name).first->second;
    if (known != name && adds)
      return errors::IllegalLiteTopic(
          absl::StrCat("the channels '", name, "' and '", known,
                       "' have the same hash, so a group can read only one of them at a time"));
  }

  const absl::btree_set<uint64_t> crossed = is_list ? members.ChangedLately(client) : absl::btree_set<uint64_t>();
  for (const uint64_t channel : change.is_partial ? std::vector<uint64_t>() : members.ChannelsOf(client)) {
    if (!is_list) change.removed.emplace_back(client, channel);
    if (is_list && !named.contains(channel) && !crossed.contains(channel)) change.unlisted.push_back(channel);
  }
  for (const uint64_t channel : change.is_partial ? std::vector<uint64_t>() : members.ReservedFor(client)) {
    if (!is_list || !named.contains(channel)) change.unreserved.push_back(channel);
  }
  for (const auto& [channel, name] : named) {
    const ChannelMembers::Reservation* const reserved = members.ReservationOf(channel);
    if (command.action == ChannelAction::kRemove) {
      if (members.Has(client, channel)) change.removed.emplace_back(client, channel);
      if (reserved != nullptr && reserved->client == client) change.unreserved.push_back(channel);
    }
    if (!adds || crossed.contains(channel)) continue;
    if (is_exclusive && !PlanTakeover(*place.channels(), channel, name, change)) continue;
    if (reserved != nullptr) change.unreserved.push_back(channel);
    if (!members.HasConfirmed(client, channel)) {
      change.added[channel] = name;
      if (members.Has(client, channel)) ++change.confirmed;
    }
    for (const uint64_t other :
         is_exclusive || members.Has(client, channel) ? std::vector<uint64_t>() : members.SubscribersOf(channel)) {
      if (IsAbsent(other)) change.removed.emplace_back(other, channel);
    }
    if (command.start.at == ChannelStart::At::kPosition) continue;
    const Queue& queue = place.queues().At(place.HomeOf(channel)).queue;
    FULMAR_ASSIGN_OR_RETURN(change.moves[channel],
                            OffsetOfStart(context_, *place.topic, queue, channel, command.start));
  }
  FULMAR_RETURN_IF_ERROR(CheckRoom(place, command, change));
  return change;
}

bool ChannelSubscriptions::PlanTakeover(const ChannelReaders& readers, uint64_t channel, std::string_view name,
                                        Change& change) {
  const ChannelMembers& members = readers.members;
  const auto lose = [&](uint64_t loser) {
    if (members.Has(loser, channel)) change.removed.emplace_back(loser, channel);
    change.lost[loser].emplace_back(name);
  };
  const ChannelMembers::Reservation* const reserved = members.ReservationOf(channel);
  const bool is_reserved = reserved != nullptr && reserved->client == change.client && reserved->name == name;
  const bool is_its_own = is_reserved || members.LastSubscriberOf(channel) == change.client;
  if (!change.is_partial && !is_its_own && !readers.IsUndecided(channel)) {
    lose(change.client);
    return false;
  }
  if (reserved != nullptr && reserved->client != change.client) lose(reserved->client);
  for (const uint64_t other : members.SubscribersOf(channel)) {
    if (other != change.client) lose(other);
  }
  return true;
}

// Only a request that needs more than it frees is refused, so repeats and removals pass at a limit.
absl::Status ChannelSubscriptions::CheckRoom(const Subscription& place, const SubscribeChannelsCommand& command,
                                             const Change& change) {
  const auto is_own = [&change](const auto& removal) { return removal.first == change.client; };
  const size_t added = change.added.size() - change.confirmed,
               removed = static_cast<size_t>(std::ranges::count_if(change.removed, is_own)) + change.unlisted.size();
  const size_t own = place.channels()->members.CountOf(change.client) + added - removed;
  if (own > index::kMaxChannelsOfClient)
    return errors::LiteSubscriptionQuotaExceeded(absl::StrCat("the client would have ", own, " channels of topic '",
                                                              command.topic, "', and may have ",
                                                              index::kMaxChannelsOfClient));
  const size_t most = context_.options.max_client_bytes / kBytesOfSubscription;
  const size_t freed = change.removed.size() + change.unlisted.size() + change.unreserved.size();
  if (added > freed && subscriptions_ + added - freed > most)
    return errors::LiteSubscriptionQuotaExceeded(
        absl::StrCat("shard '", context_.options.name, "' has room for ", most,
                     " subscriptions to channels; raise server.client_memory_bytes"));
  const size_t rows = change.added.size() + change.moves.size();
  const absl::Status room =
      rows == 0 ? absl::OkStatus()
                : context_.log->CanAppend(rows * 2 * index::kMaxChannelName, log::AppendClass::kInternal);
  return room.ok() ? room : errors::HaNotAvailable(room.message());
}

void ChannelSubscriptions::Apply(Subscription& place, const Change& change, DoneStatus done) {
  ChannelMembers& members = place.channels()->members;
  std::vector<ChannelRow> rows;
  for (const auto& [client, channel] : change.removed) {
    rows.push_back(Remove(place, client, channel));
    if (change.is_partial) members.NoteChange(client, channel, context_.NowMs());
  }
  for (const uint64_t channel : change.unlisted) rows.push_back(Lapse(place, change.client, channel));
  for (const uint64_t channel : change.unreserved) rows.push_back(EndReservation(place, channel));
  for (const auto& [channel, name] : change.added) {
    context_.NextSerial();
    const SubscribedAt now{context_.term, context_.serials.mark()};
    members.Add(change.client, channel, now);
    if (auto& doubt = place.channels()->doubt) doubt->decided.insert(channel);
    QueueOf(place, channel).Want(channel, name);
    rows.push_back({KeyOfSubscriber(place, change.client, name), EncodeSubscribedAt(now)});
    if (change.is_partial) members.NoteChange(change.client, channel, context_.NowMs());
  }
  for (const auto& [channel, offset] : change.moves) {
    rows.push_back(QueueOf(place, channel).PlanMove(channel, offset));
    rules_.changes.Changed(place.queues().At(place.HomeOf(channel)));
  }
  // Its progress tells the next leader of the place.
  if (!place.queues().first().writes.ServiceHasAny()) rules_.changes.Changed(place.queues().first());

  // The loser is told at once, or it might hear of it only after it has taken the channel back.
  for (const auto& [client, channels] : change.lost) {
    const std::string id = rules_.clients.IdOf(rules_.clients.NumberOf(client));
    if (!id.empty()) tell_({id, place.group_name(), place.topic_name(), client, channels});
  }
  Recount(place);
  wake_(place);
  ChannelWrites& writes = rules_.consumers.channel_writes();
  writes.WriteTogether(std::move(rows));
  writes.WhenKept(
      [this, id = place.id, moves = change.moves, done = std::move(done)](const absl::Status& kept) mutable {
        if (Subscription* const moved = moves.empty() ? nullptr : Find(id)) {
          for (const auto& [channel, offset] : moves) QueueOf(*moved, channel).AllowMove(channel);
          wake_(*moved);
        }
        std::move(done)(kept);
      });
}

// ---- ends

ChannelRow ChannelSubscriptions::Remove(Subscription& place, uint64_t client, uint64_t channel) {
  ChannelMembers& members = place.channels()->members;
  ChannelQueue& queue = QueueOf(place, channel);
  members.Remove(client, channel);
  if (members.LastSubscriberOf(channel)) {
    members.Offer(channel);
  } else if (queue.Unwant(channel)) {
    rules_.changes.Changed(place.queues().At(place.HomeOf(channel)));
  }
  return {KeyOfSubscriber(place, client, queue.NameOf(channel)), ""};
}

ChannelRow ChannelSubscriptions::Lapse(Subscription& place, uint64_t client, uint64_t channel) {
  ChannelMembers& members = place.channels()->members;
  ChannelRow row = Remove(place, client, channel);
  if (place.group->definition.channels == index::ChannelMode::kExclusive && !members.LastSubscriberOf(channel)) {
    members.Reserve(client, channel, QueueOf(place, channel).NameOf(channel));
    row.value = kReservedValue;
  }
  return row;
}

ChannelRow ChannelSubscriptions::EndReservation(Subscription& place, uint64_t channel) {
  const ChannelMembers::Reservation ended = place.channels()->members.EndReservation(channel);
  return {KeyOfSubscriber(place, ended.client, ended.name), ""};
}

void ChannelSubscriptions::Store(Subscription& place, std::vector<ChannelRow> rows) {
  common::CountVisits(rows.size());
  rules_.consumers.channel_writes().Write(std::move(rows));
  Recount(place);
  wake_(place);
}

void ChannelSubscriptions::Leave(uint64_t client, std::string_view group, bool may_return) {
  if (places_.empty()) return;
  for (const uint64_t id : rules_.consumers.IdsOfGroup(group)) {
    Subscription* const place = Find(id);
    if (place == nullptr || place->channels()->loads_from) continue;
    const ChannelMembers& members = place->channels()->members;
    std::vector<ChannelRow> rows;
    for (const uint64_t channel : members.ChannelsOf(client))
      rows.push_back(may_return ? Lapse(*place, client, channel) : Remove(*place, client, channel));
    if (!may_return) {
      for (const uint64_t channel : members.ReservedFor(client)) rows.push_back(EndReservation(*place, channel));
    }
    Store(*place, std::move(rows));
  }
}

bool ChannelSubscriptions::HasMessageFor(Subscription& place, uint64_t client) {
  ChannelMembers& members = place.channels()->members;
  while (members.OffersOf(client) > 0) {
    common::CountVisits(1);
    const uint64_t channel = members.NextOffer(client);
    if (QueueOf(place, channel).OfferOf(channel)) return true;
    members.EndOffer(client, channel);
  }
  return false;
}

bool ChannelSubscriptions::SweepPlace(Subscription& place, const common::SliceBudget& budget) {
  const int64_t now_ms = context_.NowMs();
  // What absent clients have left gives way before subscriptions are refused.
  const bool is_crowded = subscriptions_ * kBytesOfSubscription > context_.options.max_client_bytes / 10 * 9;
  const auto* const stored = context_.state.subscriptions().FindLive(place.group->definition, place.topic_id);
  ChannelMembers& members = place.channels()->members;
  const auto is_absent = [this](uint64_t client) { return IsAbsent(client); };
  if (auto& doubt = place.channels()->doubt; doubt && now_ms >= doubt->until_ms) doubt.reset();
  bool waits = std::ranges::any_of(members.WithUnconfirmed(), [&](uint64_t one) { return HasMessageFor(place, one); });
  for (const auto& [client, noted_ms] : members.Sweep(now_ms, is_absent)) {
    const int64_t since_ms = noted_ms.value_or(now_ms);
    members.NoteAbsent(client, since_ms);
    const absl::Time since = absl::FromUnixMillis(since_ms) + context_.WallMinusSteady();
    const bool is_revoked = stored != nullptr && stored->filters_set > since;
    const bool is_over = is_revoked || now_ms - since_ms >= (is_crowded ? times::kReconnectsMs : times::kKeptMs);
    std::vector<ChannelRow> rows;
    for (const uint64_t channel : is_over || !noted_ms ? members.ChannelsOf(client) : std::vector<uint64_t>()) {
      common::CountVisits(1);
      const bool has_other = !std::ranges::all_of(members.SubscribersOf(channel), is_absent);
      if (has_other || is_revoked || (is_over && QueueOf(place, channel).IsIdle(channel)))
        rows.push_back(Remove(place, client, channel));
    }
    if (is_over) {
      for (const uint64_t channel : members.ReservedFor(client)) rows.push_back(EndReservation(place, channel));
    }
    waits = waits || HasMessageFor(place, client);
    if (rows.empty()) continue;
    Store(place, std::move(rows));
    if (budget.spent()) return false;
  }
  place.channels()->wait_for_vanished = waits;
  return true;
}

void ChannelSubscriptions::Sweep() {
  rules_.consumers.channel_writes().RepeatRefused();
  AnswerWaiting();  // Their place may have gone.
  auto slice = [this, from = std::pair<uint32_t, uint64_t>()]() mutable {
    const common::SliceBudget budget;
    for (auto next = places_.lower_bound(from); next != places_.end(); next = places_.upper_bound(from)) {
      from = next->first;
      if (budget.spent()) return false;
      common::CountVisits(4);
      Subscription* const place = Find(from.second);
      if (place == nullptr) {
        subscriptions_ -= next->second;
        places_.erase(next);
        continue;
      }
      wake_(*place);  // Channels close only once their rows are written.
      if (!place->channels()->loads_from && !SweepPlace(*place, budget)) return false;
    }
    return true;
  };
  Slices::Run(context_, rules_.consumers.life(), common::Work::kGroups, std::move(slice));
}

// ---- work

void ChannelSubscriptions::WakeTopic(uint32_t topic_id) {
  for (auto it = places_.lower_bound({topic_id, 0}); it != places_.end() && it->first.first == topic_id; ++it) {
    common::CountVisits(1);
    if (Subscription* const place = Find(it->first.second)) wake_(*place);
  }
}

bool ChannelSubscriptions::LoadSome(Subscription& place) {
  ChannelReaders& readers = *place.channels();
  const std::string prefix = PrefixOfSubscribers(place.topic_id, index::IdOf(place.group->definition));
  if (rules_.consumers.channel_writes().IsWriting(prefix)) return false;
  if (readers.loads_from->empty()) context_.state.WritePendingChannels();
  std::string from = std::max(prefix, *readers.loads_from);
  const absl::StatusOr<bool> is_done =
      context_.state.channels().NextKeys(prefix, from, [&](const ChannelKey& key, std::string_view value) {
        common::CountVisits(1);
        const uint64_t channel = MessageGroupHash(key.channel);
        if (value == kReservedValue) return readers.members.Reserve(key.owner, channel, key.channel);
        ChannelQueue& queue = QueueOf(place, channel);
        if (const std::string_view known = queue.NameOf(channel); !known.empty() && known != key.channel) return;
        queue.Want(channel, key.channel);
        const SubscribedAt at = DecodeSubscribedAt(value);
        const bool is_trusted = readers.trusts_rows && !IsBeforeRestore(at.term, context_.epoch());
        readers.members.Add(key.owner, channel, is_trusted ? at : ChannelMembers::kUnconfirmed);
        if (!is_trusted) BeginDoubt(readers);
      });
  context_.state.ReportDamage(is_done.status());
  readers.loads_from = is_done.value_or(false) ? std::nullopt : std::optional(from);
  Recount(place);
  if (!readers.loads_from) context_.Post([this] { AnswerWaiting(); });
  return is_done.ok();
}

bool ChannelSubscriptions::Work(Subscription& place) {
  if (context_.IsIndexDamaged()) return false;
  ChannelReaders& readers = *place.channels();
  bool has_more = readers.loads_from && LoadSome(place) && readers.loads_from;
  const common::SliceBudget budget;
  for (const auto& queue : place.queues()) {
    ChannelQueue& channels = *queue->progress.channels();
    if (!channels.has_work()) continue;
    if (channels.Work(budget, [&readers](uint64_t channel) { readers.members.Offer(channel); }))
      rules_.changes.Changed(*queue);
    has_more |= channels.has_work();
  }
  return has_more;
}

}  // namespace fulmar::broker
