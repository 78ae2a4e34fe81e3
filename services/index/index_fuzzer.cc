// Everything an index or a log of definitions and progress may hold, from arbitrary bytes: the first one chooses the reader.
// What is read must come out the same when it is written and read again.
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "services/common/base/status.h"
#include "services/index/definitions.h"
#include "services/index/rows/group_index.h"
#include "services/index/rows/keys.h"
#include "services/index/progress.h"
#include "services/index/subscription.h"
#include "services/index/rows/queue_index.h"
#include "services/index/rows/queue_rows.h"

using namespace fulmar::index;  // NOLINT: this file is one target

static void CheckRow(std::string_view key, std::string_view value) {
  std::vector<QueueEntry> entries;
  const auto keep = [&entries](const QueueEntry& entry) {
    entries.push_back(entry);
    return true;
  };
  if (!ForEachEntryOfRow(key, value, keep).ok()) return;
  const std::vector<QueueEntry> first = entries;
  KvBatch batch;
  RowPacker packer(batch);
  for (const QueueEntry& entry : first) packer.Add({}, entry);
  packer.EndRow();
  FULMAR_CHECK(batch.ops().size() == 1);
  entries.clear();
  FULMAR_CHECK(ForEachEntryOfRow(batch.ops()[0].key, batch.ops()[0].value, keep).ok() && entries == first);
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const std::string_view bytes(reinterpret_cast<const char*>(data) + 1, size - 1);
  switch (data[0] % 8) {
    case 0:
      if (auto topic = DecodeTopic(bytes); topic.ok()) FULMAR_CHECK(DecodeTopic(Encode(*topic)).value() == *topic);
      CheckTopicName(bytes).IgnoreError();
      break;
    case 1:
      if (auto group = DecodeGroup(bytes); group.ok()) FULMAR_CHECK(DecodeGroup(Encode(*group)).value() == *group);
      CheckGroupName(bytes).IgnoreError();
      break;
    case 2:
      if (auto progress = DecodeProgress(bytes); progress.ok()) {
        FULMAR_CHECK(DecodeProgress(Encode(*progress)).value() == *progress);
      }
      break;
    case 3:
      if (bytes.size() < kQueueEntryKeyBytes) break;
      CheckRow(bytes.substr(0, kQueueEntryKeyBytes), bytes.substr(kQueueEntryKeyBytes));
      if (auto entry = DecodeQueueEntry(bytes.substr(0, kQueueEntryKeyBytes), bytes.substr(kQueueEntryKeyBytes)); entry.ok()) {
        FULMAR_CHECK(EncodeQueueEntry(*entry) == bytes.substr(kQueueEntryKeyBytes));
      }
      break;
    case 4:
      DecodeApplied(bytes).status().IgnoreError();
      GroupIndex::DecodeRow(bytes, 0).status().IgnoreError();
      break;
    case 5: DecodeStored(bytes).status().IgnoreError(); break;
    case 6: DecodeCounters(bytes).status().IgnoreError(); break;
    case 7:
      if (auto one = DecodeSubscription(bytes); one.ok()) FULMAR_CHECK(DecodeSubscription(Encode(*one)).value() == *one);
      break;
  }
  return 0;
}
