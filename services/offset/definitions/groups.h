#ifndef FULMAR_OFFSET_DEFINITIONS_GROUPS_H_
#define FULMAR_OFFSET_DEFINITIONS_GROUPS_H_

#include <string>
#include <vector>

#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/definitions/names.h"
#include "services/offset/definitions/refusals.h"
#include "services/offset/definitions/rounds.h"

namespace fulmar::offset {

// Creates, changes and reads consumer groups. DefinitionStore describes the calls.
//
// Owns:    nothing, because each change is a plan for Rounds.
// Borrows: everything given. Threads: the shard executor, after Leadership has admitted the call.
class Groups {
 public:
  using Definition = index::GroupDefinition;
  Groups(const Context& context, Rounds& rounds, const Names& names)
      : context_(context), rounds_(rounds), names_(names) {}

  void Ensure(Definition group, Creation creation, index::Done<Definition> done);
  void Update(Definition group, index::Done<Definition> done);
  void Get(const std::string& name, index::Done<Definition> done) const;
  void List(index::Done<std::vector<Definition>> done) const;

 private:
  void ChangeAndGet(const std::string& name, Plan plan, index::Done<Definition> done);
  PlanResult PlanNew(Definition group, Creation creation, Round& round) const;
  PlanResult PlanUpdate(Definition group, Round& round) const;
  Planned WithNewVersion(Definition group, Round& round) const;

  const Context& context_;
  Rounds& rounds_;
  const Names& names_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITIONS_GROUPS_H_
