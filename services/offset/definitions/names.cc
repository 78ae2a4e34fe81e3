#include "services/offset/definitions/names.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/index/deleted.h"

namespace fulmar::offset {
namespace {

using index::DeletedRef;
using index::GroupDefinition;
using index::TopicDefinition;

// What differs between topics and groups.
const TopicDefinition* WithIdOf(const TopicDefinition& topic, const OffsetState& state) {
  return state.FindTopic(topic.topic_id);
}
const GroupDefinition* WithIdOf(const GroupDefinition& group, const OffsetState& state) {
  return state.FindGroup(index::IdOf(group));
}
const TopicDefinition* WithNameOf(const TopicDefinition& topic, const OffsetState& state) {
  return state.FindTopic(topic.name);
}
const GroupDefinition* WithNameOf(const GroupDefinition& group, const OffsetState& state) {
  return state.FindGroup(group.name);
}
bool WasPurged(const TopicDefinition& topic, const OffsetState& state) { return state.WasTopicDeleted(topic); }
bool WasPurged(const GroupDefinition& group, const OffsetState& state) { return state.WasGroupDeleted(group); }
absl::Status CheckDefinition(const TopicDefinition& topic) { return index::CheckTopic(topic); }
absl::Status CheckDefinition(const GroupDefinition& group) { return index::CheckGroup(group); }
std::vector<std::string> ShardsWith(const GroupDefinition& /*group*/, const OffsetState& state) {
  return state.Shards();
}
std::vector<std::string> ShardsWith(const TopicDefinition& topic, const OffsetState& state) {
  return topic.shards.empty() ? state.Shards() : index::HoldersOf(topic);
}

// `from` is the name that it has now.
Planned RecordOf(const std::string& from, const TopicDefinition& topic, const DefinitionCounters& counters) {
  return {log::RecordType::kTopicDefinition, Encode(TopicRecord{counters, topic}), from == topic.name ? "" : from};
}
Planned RecordOf(const std::string& from, const GroupDefinition& group, const DefinitionCounters& counters) {
  if (from == group.name) return {log::RecordType::kGroupDefinition, Encode(GroupRecord{counters, group})};
  return {log::RecordType::kGroupDefinitionRenamed, Encode(RenamedGroupRecord{from, {counters, group}}), from};
}

PlanResult AndMore(PlanResult planned) {
  if (planned.ok() && planned->has_value()) (*planned)->repeats = true;
  return planned;
}

// A topic that comes back under another name leaves a deletion that has only its old one, so no client creates that.
bool MustNoteName(const OffsetState& state, const std::string& name) {
  return state.format_version() >= kFormatWithSafeDefaults && state.FindTopic(name) == nullptr &&
         !state.RemembersPurgeOfTopic(name);
}

std::string KindText(DeletedRef::Kind kind) { return kind == DeletedRef::kTopic ? "topic" : "group"; }

std::string StartOrGiveUp(const std::string& shard) {
  return absl::StrCat("Try again when the shard runs. If it is gone for good, run `fulmarctl shard accept-loss ", shard,
                      "`");
}

}  // namespace

template <class Use>
auto Names::With(const Ref& ref, Use use) const {
  if (ref.kind == Ref::kTopic) return use(*context_.state.FindTopic(static_cast<uint32_t>(ref.id)));
  return use(*context_.state.FindGroup(ref.id));
}

// --- Confirmations.

void Names::OnLogged(const std::string& shard, const std::vector<uint64_t>& versions) {
  logged_[shard] = std::set<uint64_t>(versions.begin(), versions.end());
}

std::vector<std::string> Names::InUse(std::vector<std::string> shards) const {
  std::erase_if(shards, [this](const std::string& shard) {
    return recovery_.record().given_up.contains(shard) ||
           (context_.state.IsDraining(shard) && claimants_.IsSilent(shard));
  });
  return shards;
}

std::vector<std::string> Names::Awaited(const Ref& ref) const {
  return With(ref, [this](const auto& hidden) {
    std::vector<std::string> shards;
    if (!hidden.deleted->is_confirmed) shards = InUse(ShardsWith(hidden, context_.state));
    std::erase_if(shards, [&](const std::string& shard) {
      const auto logged = logged_.find(shard);
      return logged != logged_.end() && logged->second.contains(hidden.version);
    });
    return shards;
  });
}

PlanResult Names::AwaitConfirmed(const Ref& ref) const {
  if (!context_.state.deleted().unconfirmed().contains(ref)) return std::nullopt;
  const std::vector<std::string> awaited = Awaited(ref);
  const std::string what =
      absl::StrCat(KindText(ref.kind), " '", ref.name, "' was deleted, and its name is not free yet");
  if (awaited.empty()) return Planned{.wait = errors::TooManyRequests(absl::StrCat(what, "; try again"))};
  const auto away = std::ranges::find_if(awaited, [this](const std::string& one) { return claimants_.IsSilent(one); });
  const std::string& shard = away == awaited.end() ? awaited.front() : *away;
  absl::Status refusal = errors::TooManyRequests(
      absl::StrCat(what, ": shard '", shard, "' has not confirmed the deletion. ", StartOrGiveUp(shard)));
  if (away != awaited.end()) return refusal;
  return Planned{.wait = std::move(refusal)};
}

PlanResult Names::AwaitFree(Ref::Kind kind, const std::string& name) const {
  const std::set<Ref>& unconfirmed = context_.state.deleted().unconfirmed();
  const auto ref = unconfirmed.lower_bound({kind, name});
  if (ref == unconfirmed.end() || ref->kind != kind || ref->name != name) return std::nullopt;
  return AwaitConfirmed(*ref);
}

absl::Status Names::CheckNoTopicWasDeleted(const std::string& name) const {
  const std::vector<Ref> deleted = context_.state.deleted().WithName(Ref::kTopic, name);
  if (deleted.empty() && !context_.state.RemembersPurgeOfTopic(name)) return absl::OkStatus();
  const bool is_kept = std::ranges::any_of(deleted, [this](const Ref& ref) { return IsKept(ref); });
  return errors::TopicNotFound(
      absl::StrCat("topic '", name, "' does not exist, because it was deleted: ",
                   is_kept ? absl::StrCat("bring it back with `fulmarctl topic undelete ", name, "`, or ") : "",
                   "make a new one with `fulmarctl topic create ", name, "`"));
}

// --- Deleting and purging.

template <class Definition>
Definition Names::AsDeleted(const Definition& definition, DefinitionCounters& counters) const {
  const absl::Time now = context_.env.clock.Now();
  Definition hidden =
      index::Hidden(definition, {.name = definition.name, .time = now, .until = now + context_.options.deleted.keep});
  hidden.version = hidden.deleted->version = context_.NewVersion(counters);
  return hidden;
}

Planned Names::Delete(const TopicDefinition& topic, DefinitionCounters& counters) const {
  return RecordOf(topic.name, AsDeleted(topic, counters), counters);
}

// The retry topic goes first. So a crash in between leaves a group whose deletion can be repeated.
Planned Names::Delete(const GroupDefinition& group, DefinitionCounters& counters) const {
  const TopicDefinition* const retries = context_.state.FindTopic(absl::StrCat(index::kRetryPrefix, group.name));
  if (retries == nullptr) return RecordOf(group.name, AsDeleted(group, counters), counters);
  TopicDefinition hidden = AsDeleted(*retries, counters);
  hidden.deleted->group_id = index::IdOf(group);
  return **AndMore(RecordOf(retries->name, hidden, counters));
}

PlanResult Names::Purge(Ref& request, DefinitionCounters& counters) const {
  FULMAR_RETURN_IF_ERROR(Resolve(request));
  const auto end = [&](auto hidden) {
    hidden.version = context_.NewVersion(counters);
    hidden.deleted->until = absl::UnixEpoch();
    Planned planned = RecordOf(hidden.name, hidden, counters);
    planned.leaves = hidden.name;  // The request has not named it, so no other one may change it in this round.
    return planned;
  };
  if (const std::optional<Ref> retries = RetriesOf(request)) return AndMore(With(*retries, end));
  return With(request, end);
}

bool Names::IsKept(const Ref& ref) const {
  return context_.state.deleted().rows().at(ref).until > context_.env.clock.Now();
}

bool Names::IsOver(const Ref& ref) const {
  const DeletedTable& table = context_.state.deleted();
  const bool is_too_many =
      table.confirmed().size() > context_.options.deleted.max_kept && table.confirmed().begin()->second == ref;
  return !IsKept(ref) || (is_too_many && !index::WaitsForOperator(table.rows().at(ref)));
}

std::vector<Names::Ref> Names::Due(size_t most) const {
  std::vector<Ref> due;
  for (const Ref& ref : context_.state.deleted().unconfirmed()) {
    if (due.size() < most && Awaited(ref).empty()) due.push_back(ref);
  }
  for (const auto& [until, ref] : context_.state.deleted().confirmed()) {
    if (due.size() == most || !IsOver(ref)) break;
    due.push_back(ref);
  }
  return due;
}

PlanResult Names::Settle(const Ref& ref, DefinitionCounters& counters) const {
  if (!context_.state.deleted().rows().contains(ref) || !Awaited(ref).empty()) return std::nullopt;
  if (IsOver(ref)) {
    const bool is_topic = ref.kind == Ref::kTopic;
    const bool keeps_name = is_topic && context_.state.format_version() >= kFormatWithSafeDefaults;
    const Deletion deletion{.kind = is_topic ? Deletion::Kind::kTopic : Deletion::Kind::kGroup,
                            .name = index::HiddenName(ref.id),
                            .topic_id = is_topic ? static_cast<uint32_t>(ref.id) : 0,
                            .version = context_.NewVersion(counters),
                            .last_name = keeps_name ? ref.name : ""};
    return Planned{is_topic ? log::RecordType::kTopicDefinitionDeleted : log::RecordType::kGroupDefinitionDeleted,
                   Encode(DeletionRecord{.counters = counters, .deletion = deletion})};
  }
  return With(ref, [&](auto hidden) -> PlanResult {
    if (std::exchange(hidden.deleted->is_confirmed, true)) return std::nullopt;
    hidden.version = context_.NewVersion(counters);
    return RecordOf(hidden.name, hidden, counters);
  });
}

// --- Bringing back.

absl::Status Names::Resolve(Ref& ref) const {
  const std::string kind = KindText(ref.kind);
  std::vector<Ref> found = context_.state.deleted().WithName(ref.kind, ref.name);
  std::erase_if(found, [&](const Ref& one) { return !IsKept(one) || (ref.id != 0 && one.id != ref.id); });
  if (found.empty()) {
    return absl::NotFoundError(absl::StrCat("no deleted ", kind, " '", ref.name, "'",
                                            ref.id == 0 ? "" : absl::StrCat(" with the id ", ref.id),
                                            " is kept; `fulmarctl ", kind, " deleted` lists those that are"));
  }
  if (found.size() > 1) {
    return absl::FailedPreconditionError(absl::StrCat(found.size(), " deleted ", kind, "s had the name '", ref.name,
                                                      "': choose one with --id, as `fulmarctl ", kind,
                                                      " deleted` lists them"));
  }
  ref = found.front();
  return absl::OkStatus();
}

std::optional<Names::Ref> Names::RetriesOf(const Ref& group) const {
  if (group.kind != Ref::kGroup) return std::nullopt;
  for (const Ref& topic :
       context_.state.deleted().WithName(Ref::kTopic, absl::StrCat(index::kRetryPrefix, group.name))) {
    if (IsKept(topic) && context_.state.deleted().rows().at(topic).group_id == group.id) return topic;
  }
  return std::nullopt;
}

PlanResult Names::Undelete(index::Undeletion& request, DefinitionCounters& counters) const {
  FULMAR_RETURN_IF_ERROR(Resolve(request.what));
  if (request.as.empty()) request.as = request.what.name;
  return With(request.what, [&](const auto& hidden) { return BringBack(hidden, request, counters); });
}

template <class Definition>
PlanResult Names::BringBack(const Definition& hidden, index::Undeletion& request, DefinitionCounters& counters) const {
  constexpr Ref::Kind kKind = kKindOf<Definition>;
  Definition back = index::Named(hidden, request.as);
  FULMAR_RETURN_IF_ERROR(CheckDefinition(back));
  if (PlanResult wait = AwaitConfirmed(request.what); !IsNothing(wait)) return wait;
  const Definition* const holder = WithNameOf(back, context_.state);
  if (holder == nullptr) {
    if (PlanResult wait = AwaitFree(kKind, back.name); !IsNothing(wait)) return wait;
    if (PlanResult first = Prepare(back, request.what, counters); !IsNothing(first)) return AndMore(std::move(first));
    const std::string& left = request.what.name;
    if (kKind == Ref::kTopic && back.name != left && MustNoteName(context_.state, left)) {
      const Deletion note{.version = context_.NewVersion(counters), .last_name = left};
      return AndMore(Planned{log::RecordType::kTopicDefinitionDeleted,
                             Encode(DeletionRecord{.counters = counters, .again = true, .deletion = note})});
    }
    FULMAR_CHECK(Awaited(request.what).empty(), "nothing comes back while a shard has still to confirm its deletion");
    back.version = context_.NewVersion(counters);
    return RecordOf(hidden.name, back, counters);
  }
  if (!request.replaces) {
    return absl::AlreadyExistsError(
        absl::StrCat("another ", KindText(kKind), " has the name '", back.name,
                     "' now: choose a new name with --as, or take this one back with --replace"));
  }
  for (const std::string& shard : InUse(ShardsWith(*holder, context_.state))) {
    if (!claimants_.IsSilent(shard)) continue;
    return errors::TooManyRequests(absl::StrCat(KindText(kKind), " '", back.name, "' cannot be replaced while shard '",
                                                shard, "' is away. ", StartOrGiveUp(shard)));
  }
  if constexpr (kKind == Ref::kGroup) {
    return AndMore(Delete(*holder, counters));
  } else {
    FULMAR_RETURN_IF_ERROR(Prepare(back, request.what, counters).status());
    TopicDefinition replaced = AsDeleted(*holder, counters);
    // Producers have gone on sending to it, and nobody has said that their messages may go.
    if (hidden.deleted->group_id == 0) replaced.deleted->until = absl::InfiniteFuture();
    return AndMore(RecordOf(holder->name, replaced, counters));
  }
}

PlanResult Names::Prepare(TopicDefinition& topic, const Ref& /*ref*/, DefinitionCounters& /*counters*/) const {
  FULMAR_RETURN_IF_ERROR(placement_.Move(TopicDefinition(topic), topic));  // Shards may have been drained meanwhile.
  for (const std::string& shard : index::HoldersOf(topic)) {
    if (!context_.state.IsDraining(shard) || !claimants_.IsSilent(shard)) continue;
    if (!recovery_.record().given_up.contains(shard)) {
      return absl::FailedPreconditionError(absl::StrCat("messages of topic '", topic.name, "' are on shard '", shard,
                                                        "', which was drained and stopped. ", StartOrGiveUp(shard)));
    }
    std::erase_if(topic.closed, [&](const index::ClosedShard& closed) { return closed.shard == shard; });
  }
  return std::nullopt;
}

PlanResult Names::Prepare(GroupDefinition& group, const Ref& ref, DefinitionCounters& counters) const {
  const std::optional<Ref> retries = RetriesOf(ref);
  if (!retries) return std::nullopt;
  index::Undeletion request{.what = *retries, .as = absl::StrCat(index::kRetryPrefix, group.name), .replaces = true};
  return Undelete(request, counters);
}

// --- Taking back from the shards.

template <class Definition>
bool Names::Lacks(const Definition& given) const {
  const Definition* const own = WithIdOf(given, context_.state);
  return own == nullptr ? !WasPurged(given, context_.state) : index::Outranks(given, *own);
}

template <class Definition>
PlanResult Names::TakeBack(const Definition& given, DefinitionCounters& counters) const {
  const Definition shown = index::Named(given, index::LastNameOf(given));
  FULMAR_RETURN_IF_ERROR(CheckDefinition(shown));
  if (!Lacks(given)) return std::nullopt;
  Definition taken = given.deleted ? index::Hidden(shown, *given.deleted) : shown;
  const Definition* const own = WithIdOf(taken, context_.state);
  counters.version = std::max(counters.version, taken.version);
  if (const Definition* const holder = WithNameOf(taken, context_.state); holder != nullptr && holder != own) {
    if (index::KeepsName(taken, *holder))
      return AndMore(RecordOf(holder->name, index::SetAside(*holder, context_.env.clock.Now()), counters));
    taken = index::SetAside(taken, context_.env.clock.Now());
  }
  return RecordOf(own == nullptr ? taken.name : own->name, taken, counters);
}

template bool Names::Lacks(const TopicDefinition&) const;
template bool Names::Lacks(const GroupDefinition&) const;
template PlanResult Names::TakeBack(const TopicDefinition&, DefinitionCounters&) const;
template PlanResult Names::TakeBack(const GroupDefinition&, DefinitionCounters&) const;

// --- Lists.

index::DeletedRow Names::RowOf(const Ref& ref) const {
  const index::Deleted& deleted = context_.state.deleted().rows().at(ref);
  const bool has_channels = ref.kind == Ref::kTopic &&
                            context_.state.FindTopic(static_cast<uint32_t>(ref.id))->type == index::TopicType::kLite;
  return {ref, deleted.time, deleted.until, Awaited(ref), has_channels};
}

std::vector<index::DeletedRow> Names::List() const {
  std::vector<index::DeletedRow> rows;
  for (const auto& [ref, deleted] : context_.state.deleted().rows()) {
    if (deleted.group_id == 0 && IsKept(ref)) rows.push_back(RowOf(ref));
  }
  return rows;
}

std::vector<index::DeletedRow> Names::Stuck(size_t most) const {
  const DeletedTable& table = context_.state.deleted();
  std::vector<index::DeletedRow> rows;
  for (auto one = table.confirmed().lower_bound({absl::InfiniteFuture(), Ref()});
       one != table.confirmed().end() && rows.size() < most; ++one)
    rows.push_back(RowOf(one->second));
  most += rows.size();
  for (auto ref = table.unconfirmed().begin(); ref != table.unconfirmed().end() && rows.size() < most; ++ref) {
    index::DeletedRow row = RowOf(*ref);
    std::erase_if(row.awaited, [this](const std::string& shard) { return !claimants_.IsSilent(shard); });
    if (!row.awaited.empty() && table.rows().at(*ref).group_id == 0) rows.push_back(std::move(row));
  }
  return rows;
}

}  // namespace fulmar::offset
