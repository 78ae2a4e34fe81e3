#ifndef FULMAR_CLASSIC_CONSUME_CALLS_H_
#define FULMAR_CLASSIC_CONSUME_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/classic/consume/consume_failures.h"
#include "services/classic/consume/consume_locks.h"
#include "services/classic/consume/consume_members.h"
#include "services/classic/consume/consume_offsets.h"
#include "services/classic/consume/consume_pull.h"

namespace fulmar::classic {

// Everything with which classic clients consume. Borrows: the calls.
class ConsumeCalls {
 public:
  explicit ConsumeCalls(Calls& calls) : members_(calls), pull_(calls, members_) {
    AddOffsetHandlers(calls);
    AddLockHandlers(calls);
    AddFailureHandler(calls);
  }

 private:
  ConsumeMembers members_;
  ConsumePull pull_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_CALLS_H_
