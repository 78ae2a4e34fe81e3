#ifndef FULMAR_CLASSIC_CONSUME_CALLS_H_
#define FULMAR_CLASSIC_CONSUME_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/classic/consume/consume_failures.h"
#include "services/classic/consume/consume_locks.h"
#include "services/classic/consume/consume_members.h"
#include "services/classic/consume/consume_offsets.h"
#include "services/classic/consume/consume_pull.h"

namespace fulmar::classic {

// Everything with which the classic clients of one loop consume. Borrows: the calls and the members.
class ConsumeCalls {
 public:
  ConsumeCalls(Calls& calls, ConsumeMembers& members) : pull_(calls, members) {
    AddMemberHandlers(calls);
    AddOffsetHandlers(calls);
    AddLockHandlers(calls);
    AddFailureHandler(calls);
  }

 private:
  ConsumePull pull_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_CALLS_H_
