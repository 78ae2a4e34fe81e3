#ifndef FULMAR_BROKER_GROUPS_PLACE_ID_H_
#define FULMAR_BROKER_GROUPS_PLACE_ID_H_

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "services/index/progress.h"

namespace fulmar::broker {

// Names the place of a group in a topic as stored progress does, so also where the shard has no such Subscription.
struct PlaceId {
  std::string group;
  uint32_t topic_id = 0;
  std::string instance;  // the client of a broadcast group, else empty
  friend auto operator<=>(const PlaceId&, const PlaceId&) = default;
};

inline PlaceId PlaceOf(const index::QueueProgress& copy) { return {copy.group, copy.topic_id, copy.instance}; }

// A place whose stored progress is to be deleted. It is much smaller than the entries that say so, of which a deletion
// can need hundreds of thousands.
struct EndedPlace {
  struct Queue {
    int32_t number = 0;
    bool replaces_changes = false;
    uint64_t sequence = 0;
  };
  PlaceId id;
  std::vector<Queue> queues;  // at least one
};

inline EndedPlace EndedPlaceOf(const index::QueueProgress& deletion) {
  return {PlaceOf(deletion), {{deletion.queue, deletion.replaces_changes, deletion.sequence}}};
}

// Takes the last queue out of `places`, and returns the entry that deletes its progress.
inline index::QueueProgress TakeDeletion(std::vector<EndedPlace>& places) {
  EndedPlace& place = places.back();
  index::QueueProgress entry;
  entry.group = place.id.group;
  entry.topic_id = place.id.topic_id;
  entry.instance = place.id.instance;
  entry.queue = place.queues.back().number;
  entry.replaces_changes = place.queues.back().replaces_changes;
  entry.sequence = place.queues.back().sequence;
  entry.deleted = true;
  place.queues.pop_back();
  if (place.queues.empty()) places.pop_back();
  return entry;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_PLACE_ID_H_
