#ifndef FULMAR_ADMIN_DEAD_LETTER_RETENTION_H_
#define FULMAR_ADMIN_DEAD_LETTER_RETENTION_H_

#include <string>

#include "services/admin/admin_handler.h"
#include "services/index/ports.h"

namespace fulmar::admin {

// One of the two is set.
struct Deleted {
  std::string topic = {};
  std::string group = {};
};

// Call it before a deletion. Dead letters that would lose the time that they inherit from their group's topics get it
// as a retention of their own.
// Errors:  those of `definitions`. A shard that does not answer is only logged, as it must not prevent a deletion.
// Borrows: `definitions` and `view`, until `done` is called.
void KeepDeadLetters(index::DefinitionStore& definitions, AdminView& view, Deleted deleted, index::DoneStatus done);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_DEAD_LETTER_RETENTION_H_
