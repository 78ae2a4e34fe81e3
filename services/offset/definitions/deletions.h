#ifndef FULMAR_OFFSET_DEFINITIONS_DELETIONS_H_
#define FULMAR_OFFSET_DEFINITIONS_DELETIONS_H_

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/definitions/names.h"
#include "services/offset/definitions/rounds.h"

namespace fulmar::offset {

// Carries out what Names plans: it deletes, confirms, brings back and purges. DefinitionStore describes the calls.
//
// Owns:    the count of deletions that are being confirmed or purged.
// Borrows: everything given. Threads: the shard executor, after Leadership has admitted the call.
// Invariant: each change that it has begun finishes once.
class Deletions {
 public:
  Deletions(const Context& context, Rounds& rounds, const Names& names)
      : context_(context), rounds_(rounds), names_(names) {}

  void DeleteTopic(const std::string& name, index::DoneStatus done) {
    rounds_.Add(DeletionOfTopic(name, std::move(done)));
  }
  void DeleteGroup(const std::string& name, index::DoneStatus done);
  void Undelete(index::Undeletion undeletion, index::DoneStatus done);
  void Purge(index::DeletedRef what, index::DoneStatus done);
  void List(index::Done<std::vector<index::DeletedRow>> done) const { std::move(done)(names_.List()); }
  // Confirms and purges what is due. Shards renew their claims every two seconds, so this needs no timer.
  void Settle();

 private:
  Change DeletionOfTopic(const std::string& name, index::DoneStatus done);
  // Once a topic or group is deleted, the callback deletes the marks that have this `part` (index/notes/pop_marks.h),
  // and then runs `done`.
  index::DoneStatus ThenDeletePopMarks(std::string part, index::DoneStatus done);

  const Context& context_;
  Rounds& rounds_;
  const Names& names_;
  size_t settling_ = 0;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITIONS_DELETIONS_H_
