#include "services/offset/definitions/deletions.h"

#include "services/common/base/status.h"
#include "services/index/notes/pop_marks.h"
#include "services/offset/definitions/refusals.h"

namespace fulmar::offset {

using index::DeletedRef;

namespace {

constexpr size_t kSettledAtOnce = 256;

}  // namespace

Change Deletions::DeletionOfTopic(const std::string& name, index::DoneStatus done) {
  const auto plan = [this, name](Round& round) -> PlanResult {
    const index::TopicDefinition* const topic = context_.state.FindTopic(name);
    if (topic == nullptr || topic->deleted) return NoSuchTopic(name);
    if (!name.starts_with(index::kPopMarkPrefix)) return names_.Delete(*topic, round.counters);
    // A mark has no data that anybody could want back.
    const Deletion deletion{.name = name, .topic_id = topic->topic_id, .version = context_.NewVersion(round.counters)};
    return Planned{log::RecordType::kTopicDefinitionDeleted,
                   Encode(DeletionRecord{.counters = round.counters, .deletion = deletion})};
  };
  return {ObjectOf(DeletedRef::kTopic, name), plan, ThenDeletePopMarks(index::TopicInPopMark(name), std::move(done))};
}

void Deletions::DeleteGroup(const std::string& name, index::DoneStatus done) {
  const auto plan = [this, name](Round& round) -> PlanResult {
    const index::GroupDefinition* const group = context_.state.FindGroup(name);
    if (group == nullptr || group->deleted) return NoSuchGroup(name);
    return names_.Delete(*group, round.counters);
  };
  rounds_.Add(
      {ObjectOf(DeletedRef::kGroup, name), plan, ThenDeletePopMarks(index::GroupInPopMark(name), std::move(done))});
}

index::DoneStatus Deletions::ThenDeletePopMarks(std::string part, index::DoneStatus done) {
  return [this, part = std::move(part), done = std::move(done)](const absl::Status& deleted) mutable {
    if (!deleted.ok()) return std::move(done)(deleted);
    for (const std::string& mark : context_.state.TopicNames(index::kPopMarkPrefix)) {
      if (mark.contains(part)) return rounds_.Post(DeletionOfTopic(mark, ThenDeletePopMarks(part, std::move(done))));
    }
    std::move(done)(absl::OkStatus());
  };
}

void Deletions::Undelete(index::Undeletion undeletion, index::DoneStatus done) {
  rounds_.Add({ObjectOf(undeletion.what.kind, undeletion.what.name),
               [this, undeletion = std::move(undeletion)](Round& round) mutable {
                 return names_.Undelete(undeletion, round.counters);
               },
               std::move(done)});
}

void Deletions::Purge(DeletedRef what, index::DoneStatus done) {
  rounds_.Add({ObjectOf(what.kind, what.name),
               [this, what = std::move(what)](Round& round) mutable { return names_.Purge(what, round.counters); },
               std::move(done)});
}

void Deletions::Settle() {
  if (settling_ > 0) return;
  const auto settled = [this](const absl::Status& status) {
    FULMAR_CHECK(settling_ > 0, "each change finishes once");
    --settling_;
    if (!status.ok()) return;
    rounds_.ResumeWaiting();
    Settle();
  };
  for (const DeletedRef& ref : names_.Due(kSettledAtOnce)) {
    ++settling_;
    rounds_.Post({ObjectOf(ref.kind, index::HiddenName(ref.id)),
                  [this, ref](Round& round) { return names_.Settle(ref, round.counters); }, settled});
  }
}

}  // namespace fulmar::offset
