#ifndef FULMAR_BROKER_BASE_PACED_SLICES_H_
#define FULMAR_BROKER_BASE_PACED_SLICES_H_

#include <utility>

#include "services/broker/base/slices.h"
#include "services/broker/state/records.h"

namespace fulmar::broker {

// Slices::Run() for work that appends to the log. After a few slices, it waits until the log has applied or refused
// their records. Otherwise these would pile up in the log's queue, and the sends of all topics would wait behind them.
inline void RunAtPaceOfLog(ShardContext& context, const Lifetime::Watch& life, common::Work work, Slices::Slice slice) {
  constexpr int kSlicesOfOneSync = 2;
  auto some = [&context, life, work, slice = std::move(slice), left = kSlicesOfOneSync]() mutable {
    if (slice()) return true;
    if (--left > 0) return false;
    auto go_on = [&context, life, work, slice = std::move(slice)](const auto& /*place*/) mutable {
      context.Post([&context, life, work, slice = std::move(slice)]() mutable {
        common::NameStep(work);
        RunAtPaceOfLog(context, life, work, std::move(slice));
      });
    };
    context.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({}), log::Durability::kSync,
                        log::AppendClass::kInternal, std::move(go_on));
    return true;
  };
  Slices::Run(context, life, work, std::move(some));
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_PACED_SLICES_H_
