#ifndef FULMAR_BROKER_BASE_PATIENCE_H_
#define FULMAR_BROKER_BASE_PATIENCE_H_

#include <functional>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Runs `done` once: when the result is first called, or else after `patience`, even if the term ends meanwhile.
inline std::function<void()> AtTheLatestAfter(ShardContext& context, absl::Duration patience,
                                              absl::AnyInvocable<void() &&> done) {
  const auto once = [waiting = std::make_shared<absl::AnyInvocable<void() &&>>(std::move(done))] {
    if (*waiting) std::exchange(*waiting, nullptr)();
  };
  context.After(patience, once);
  return once;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_PATIENCE_H_
