#ifndef FULMAR_BROKER_GROUPS_CLAIMED_PLACES_H_
#define FULMAR_BROKER_GROUPS_CLAIMED_PLACES_H_

#include <cstddef>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/place_id.h"
#include "services/broker/groups/progress_match.h"
#include "services/broker/progress/topic_readers.h"
#include "services/common/threads/long_work.h"
#include "services/index/notes/progress_notes.h"
#include "services/index/progress.h"

namespace fulmar::broker {

// Hands out the answer to a claim place by place, so that a new leader can adopt any number of groups, topics and
// broadcast clients in short steps. Places of which only the shard's log has progress come too, without copies.
//
// Each copy has passed MatchProgress(), and none is the note of a reader on another shard.
class ClaimedPlaces {
 public:
  using Copies = std::vector<index::QueueProgress>;
  using ByPlace = absl::btree_map<PlaceId, Copies>;
  explicit ClaimedPlaces(Copies claimed) : claimed_(std::move(claimed)) {}

  // Returns at once the places of a group whose progress was read by itself.
  static ByPlace OfGroup(ShardState& state, const std::string& group, Copies claimed) {
    ByPlace places;
    std::erase_if(claimed, index::IsReaderElsewhere);
    for (index::QueueProgress& copy : claimed) {
      MatchProgress(state, copy);
      places[PlaceOf(copy)].push_back(std::move(copy));
    }
    const auto& logged = state.logged_progress();
    for (auto row = logged.lower_bound({group, {}, "", 0}); row != logged.end() && row->first.group == group; ++row)
      places.try_emplace({group, row->first.queue.topic_id, row->first.instance});
    return places;
  }

  // Each of the three works until `budget` is spent, and returns whether it is done. This one comes first. It finds the
  // places, also all that `own` has.
  bool Sort(ShardContext& context, const ByPlace& own, const common::SliceBudget& budget) {
    for (; sorted_ < claimed_.size(); ++sorted_) {
      if (budget.spent()) return false;
      common::CountVisits(2);
      index::QueueProgress& copy = claimed_[sorted_];
      const bool is_progress = !index::IsReaderElsewhere(copy);
      MatchProgress(context.state, copy);
      // The copies of a group's place follow each other, and IsNews() says the same of them all.
      if (sorted_ == 0 || !IsOfSamePlace(claimed_[sorted_ - 1], copy)) {
        if (TopicReaders::IsNews(context.state, copy) && !(is_progress && copy.deleted)) for_readers_.push_back(copy);
        last_ = &places_.try_emplace(places_.end(), PlaceOf(copy))->second;
      }
      if (is_progress) last_->push_back(sorted_);
    }
    const auto add_logged = [this](const ShardState::ProgressId& id, const auto&) {
      if (std::tie(id.group, id.queue.topic_id, id.instance) ==
          std::tie(last_logged_.group, last_logged_.topic_id, last_logged_.instance))
        return;
      last_logged_ = {id.group, id.queue.topic_id, id.instance};
      places_.try_emplace(last_logged_);
    };
    const auto add_own = [this](const PlaceId& id, const auto&) { places_.try_emplace(id); };
    has_logged_ = has_logged_ || logged_.Next(context.state.logged_progress(), add_logged, budget);
    has_all_ = has_all_ || (has_logged_ && own_.Next(own, add_own, budget));
    return has_all_;
  }
  // Calls `adopt(place, copies)` for the places of one group that have not had their turn.
  template <class Adopt>
  bool AdoptGroup(const std::string& group, Adopt adopt, const common::SliceBudget& budget) {
    for (auto place = places_.lower_bound({group, 0, ""}); place != places_.end() && place->first.group == group;) {
      if (budget.spent()) return false;
      place = HandOut(place, adopt);
    }
    return true;
  }
  // The same for those of all groups.
  template <class Adopt>
  bool AdoptAll(ShardContext& context, Adopt adopt, const common::SliceBudget& budget) {
    while (!places_.empty() && !budget.spent()) HandOut(places_.begin(), adopt);
    if (places_.empty()) common::Discard(claimed_, context.env.reader);
    return places_.empty();
  }
  // For TopicReaders::Start().
  const Copies& for_readers() const { return for_readers_; }

 private:
  using Places = absl::btree_map<PlaceId, std::vector<size_t>>;  // each with where its copies are in `claimed_`

  // Returns the next one.
  template <class Adopt>
  Places::iterator HandOut(Places::iterator place, Adopt& adopt) {
    common::CountVisits(1 + 2 * place->second.size());
    Copies copies;
    copies.reserve(place->second.size());
    for (const size_t at : place->second) copies.push_back(std::move(claimed_[at]));
    adopt(place->first, std::move(copies));
    return places_.erase(place);
  }
  static bool IsOfSamePlace(const index::QueueProgress& one, const index::QueueProgress& other) {
    return one.topic_id == other.topic_id && one.group == other.group && one.instance == other.instance &&
           one.deleted == other.deleted;
  }

  Copies claimed_, for_readers_;
  size_t sorted_ = 0;                    // so many of `claimed_` are in `places_`
  std::vector<size_t>* last_ = nullptr;  // in `places_`: of the last of them
  PlaceId last_logged_;
  common::MapWalk<ShardState::ProgressId> logged_;
  common::MapWalk<PlaceId> own_;
  bool has_logged_ = false;  // `places_` names those in the log
  bool has_all_ = false;     // and the own ones
  Places places_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_CLAIMED_PLACES_H_
