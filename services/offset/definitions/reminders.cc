#include "services/offset/definitions/reminders.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"

namespace fulmar::offset {

template <class Definition>
void Reminders::TakeBack(Definition given, const Joined& answer) {
  constexpr bool kIsTopic = kKindOf<Definition> == index::DeletedRef::kTopic;
  common::CountVisits(2);
  if (!names_.Lacks(given)) return;
  std::string object = ObjectOf(kKindOf<Definition>, given.name);
  auto plan = [this, given = std::move(given)](Round& round) -> PlanResult {
    FULMAR_ASSIGN_OR_RETURN(std::optional<Planned> planned, names_.TakeBack(given, round.counters));
    const uint64_t id = index::IdOf(given);
    const bool is_known =
        kIsTopic ? context_.state.HasTopicId(static_cast<uint32_t>(id)) : context_.state.FindGroup(id) != nullptr;
    if (!planned || is_known) return planned;
    // Another shard may give it back under another name.
    if (!round.taken_back.insert(id).second)
      return absl::UnavailableError(absl::StrCat("the id ", id, " is being given"));
    if (given.deleted) return planned;
    recovery_.OnOwnLoss();
    if constexpr (kIsTopic) recovery_.OnShardsNamed(index::HoldersOf(given));
    recovery_.Store();
    return planned;
  };
  rounds_.Post({std::move(object), std::move(plan), answer.Part(), /*runs_while_recovering=*/true});
}

void Reminders::Remind(index::Definitions known, index::DoneStatus done) {
  RunSlice({std::move(known), Joined(std::move(done))});
}

void Reminders::RunSlice(Reminder reminder) {
  const common::SliceBudget budget;
  index::Definitions& known = reminder.known;
  while (reminder.topics < known.topics.size() && !budget.spent())
    TakeBack(std::move(known.topics[reminder.topics++]), reminder.answer);
  while (reminder.groups < known.groups.size() && !budget.spent())
    TakeBack(std::move(known.groups[reminder.groups++]), reminder.answer);
  if (budget.spent()) {
    return leadership_.WhenLeading([this, reminder = std::move(reminder)](const absl::Status& leads) mutable {
      if (!leads.ok()) return reminder.answer.Close(leads);
      RunSlice(std::move(reminder));
    });
  }
  common::Discard(known.topics, context_.env.reader);
  common::Discard(known.groups, context_.env.reader);
  reminder.answer.Close();
}

}  // namespace fulmar::offset
