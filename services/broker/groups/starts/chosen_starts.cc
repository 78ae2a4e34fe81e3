// The part of Consumers that lets the first classic member of a group choose where its subscription starts.
#include <algorithm>
#include <utility>

#include "services/broker/groups/consumers.h"
#include "services/broker/groups/starts/group_start.h"

namespace fulmar::broker {

void Consumers::OfferStart(Subscription& place, AskedStart asked) {
  place.start_choice.is_of_classic_client_ = true;
  const auto has_begun = [](const auto& queue) { return queue->writes.is_worth_keeping(); };
  if (std::any_of(place.queues().begin(), place.queues().end(), has_begun)) return;
  if (ClientMayChooseStart(context_, *place.group, *place.topic, asked))
    place.start_choice.opened_ = context_.env.clock.Now();
}

void Consumers::ChooseStart(Subscription& place, absl::Time start) {
  if (!std::exchange(place.start_choice.opened_, std::nullopt)) return;
  // An operator may have chosen meanwhile.
  if (start != absl::InfinitePast() && !place.group->definition.earliest_was_chosen) {
    for (const auto& queue : place.queues()) {
      common::CountVisits(common::kVisitsPerLookUp);
      queue->progress.StartAt(std::max(queue->progress.cursor(), StartOf(context_, start, queue->queue)));
      queue->basis.SkipTo(start);
      on_changed_(*queue, ProgressWrite::kSoon);
    }
  }
  on_start_chosen_(place);
}

}  // namespace fulmar::broker
