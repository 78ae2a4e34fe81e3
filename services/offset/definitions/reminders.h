#ifndef FULMAR_OFFSET_DEFINITIONS_REMINDERS_H_
#define FULMAR_OFFSET_DEFINITIONS_REMINDERS_H_

#include <cstddef>

#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/core/joined.h"
#include "services/offset/core/leadership.h"
#include "services/offset/definitions/names.h"
#include "services/offset/definitions/rounds.h"
#include "services/offset/shards/recovery.h"

namespace fulmar::offset {

// Takes topics and groups back from the shards, after the service was started with older data or with none.
//
// Owns:    nothing but the calls under way. Names decides what is taken, and Recovery hears what was lost.
// Borrows: everything given. Threads: the shard executor, after Leadership has admitted the call.
class Reminders {
 public:
  Reminders(const Context& context, Leadership& leadership, Recovery& recovery, Rounds& rounds, const Names& names)
      : context_(context), leadership_(leadership), recovery_(recovery), rounds_(rounds), names_(names) {}

  // As DefinitionStore::Remind().
  void Remind(index::Definitions known, index::DoneStatus done);

 private:
  struct Reminder {
    index::Definitions known;
    Joined answer;
    size_t topics = 0, groups = 0;  // So many were looked at.
  };

  void RunSlice(Reminder reminder);
  template <class Definition>
  void TakeBack(Definition given, const Joined& answer);

  const Context& context_;
  Leadership& leadership_;
  Recovery& recovery_;
  Rounds& rounds_;
  const Names& names_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITIONS_REMINDERS_H_
