// Any bytes as each record body of a shard's log: refused or decoded, never read outside.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "services/broker/state/channels/channel_records.h"
#include "services/broker/state/channels/channel_runs.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/dedup/dedup_index.h"
#include "services/broker/state/held_records.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/records.h"
#include "services/index/drains.h"
#include "services/index/sighting.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace fulmar::broker;
  const std::string_view body(reinterpret_cast<const char*>(data), size);
  (void)DecodeChannelRows(body);
  (void)DecodeChannelRun(body);
  (void)fulmar::index::DecodeSighting(body);
  (void)fulmar::index::DecodeDrains(body);
  (void)DecodeChannelCounter(body);
  (void)DecodeStoredPosition(body);
  (void)DecodeTopicCopy(body);
  (void)DecodeTopicDeleted(body);
  (void)DecodeGroupCopy(body);
  (void)DecodeGroupDeleted(body);
  (void)DecodeHandleKey(body);
  (void)DecodeCountersRecord(body);
  (void)ParseMessageRecord(body);
  (void)DecodeHeldMessage(body);
  (void)DecodeHeldReleased(body);
  (void)DecodeHeldDropped(body);
  (void)DecodeHeldUpdated(body);
  (void)DecodeCarriedMessage(body);
  (void)DecodeMessagesRemoved(body);
  (void)DecodeDedupEntries(body, {1});
  if (const auto batch = DecodeProgressBatch(body); batch.ok()) {
    for (const std::string_view entry : *batch) (void)fulmar::index::DecodeProgress(entry);
  }
  return 0;
}
