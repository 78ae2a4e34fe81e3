#include "services/log/storage/append_queue.h"

#include <cstddef>
#include <string>

#include "gtest/gtest.h"

namespace fulmar::log {
namespace {

void AddBodyToQueue(const std::string& body, AppendQueue& queue, RecordType type = RecordType::kMessage) {
  const auto size_of = [&](size_t) { return body.size(); };
  const auto write = [&](size_t, char* out) { body.copy(out, body.size()); };
  queue.Add({.type = type, .count = 1, .body_bytes = body.size(), .size_of = size_of, .write = write},
            Durability::kSync, nullptr);
}

TEST(AppendQueueTest, AnEntryKeepsItsBytesWhileItGrowsUpToTheLimit) {
  AppendQueue queue(1'000'000);
  std::string body;
  for (int i = 0; body.size() < 300'000; ++i) body += std::to_string(i);

  for (int i = 0; i < 3; ++i) AddBodyToQueue(body, queue);
  const Entry entry = queue.TakeFront().ToEntry(0);

  EXPECT_EQ(entry.memory_bytes, 1'000'000U);
  for (size_t i = 0; i < 3; ++i)
    EXPECT_EQ(entry.payload_view().substr((i + 1) * kRecordHeaderBytes + i * body.size(), body.size()), body);
}

TEST(AppendQueueTest, ASmallEntryAfterABurstTakesLittleMemory) {
  AppendQueue queue(4 << 20);
  AddBodyToQueue(std::string(1 << 20, 'x'), queue);
  queue.TakeFront();

  AddBodyToQueue("small", queue);
  const Entry entry = queue.TakeFront().ToEntry(0);

  EXPECT_EQ(entry.memory_bytes, entry.payload_bytes);
  EXPECT_EQ(entry.payload_view().substr(kRecordHeaderBytes), "small");
}

TEST(AppendQueueTest, ListsOfAHundredChannelsAreNotAppliedInOneStep) {
  AppendQueue queue(4 << 20);

  for (int i = 0; i < 64; ++i) AddBodyToQueue(std::string(4000, 'x'), queue, RecordType::kChannelRows);

  EXPECT_EQ(queue.TakeFront().record_count, 1U);
}

}  // namespace
}  // namespace fulmar::log
