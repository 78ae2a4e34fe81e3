#include "services/index/rows/queue_writer.h"

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/index/rows/queue_rows.h"
#include "services/index/store/mem_kv.h"

namespace fulmar::index {
namespace {

std::string RunOfThree() {
  KvBatch batch;
  RowPacker packer(batch);
  QueueEntry entry{.offset = 5, .position = {0x10}, .length = 0x20, .tag_hash = 0x30, .store_time_ms = 2};
  for (; entry.offset < 8; ++entry.offset, entry.position.value += 0x2c) {
    entry.group = entry.offset == 7 ? 9 : 0;
    packer.Add({1, 0}, entry);
  }
  packer.EndRow();
  EXPECT_EQ(batch.ops().at(0).key, QueueEntryKey({1, 0}, 7));
  return batch.ops().at(0).value;
}

TEST(QueueRowsTest, ARunHasTheseBytes) {
  EXPECT_EQ(absl::BytesToHexString(RunOfThree()),
            absl::StrCat("1000000000000080", "02", "0e203000000004", "010c", "100900000000000000"));
}

TEST(QueueRowsTest, HeldMessagesShareARunOnlyWhereThatIsAllowed) {
  const auto pack = [](RowPacker::Held held) {
    KvBatch batch;
    RowPacker packer(batch, held);
    packer.Add({1, 0}, {.offset = 0, .position = {0x10}, .held = 9});
    packer.Add({1, 0}, {.offset = 1, .position = {0x10}, .held = 7});
    packer.EndRow();
    return batch;
  };

  EXPECT_EQ(absl::BytesToHexString(pack(RowPacker::Held::kInRuns).ops().at(0).value),
            absl::StrCat("1000000000000080", "01", "2012", "2003"));
  EXPECT_EQ(pack(RowPacker::Held::kSingle).ops().size(), 2U);
}

TEST(QueueRowsTest, ADamagedRunIsDataLoss) {
  const auto is_refused = [](int64_t last, const std::string& value) {
    return absl::IsDataLoss(ForEachEntryOfRow(QueueEntryKey({}, last), value, [](const QueueEntry&) { return true; }));
  };
  const std::string run = RunOfThree();

  EXPECT_FALSE(is_refused(2, run));
  EXPECT_TRUE(is_refused(1, run));
  EXPECT_TRUE(is_refused(7, run + '\0'));
  for (size_t size = 0; size < run.size(); ++size) EXPECT_TRUE(is_refused(7, run.substr(0, size))) << size;
}

// Makes the same random changes through a QueueWriter, and one by one in an index of single rows.
class QueueRunsModelTest : public ::testing::Test {
 protected:
  int64_t Below(int64_t limit) { return static_cast<int64_t>(random_() % static_cast<uint64_t>(limit)); }
  QueueId AnyQueue() { return {1, static_cast<int32_t>(Below(3))}; }

  void Append(QueueId queue) {
    for (int64_t count = 1 + Below(Below(12) == 0 ? 600 : 12); count > 0; --count) {
      newest_.offset = std::ssize(appended_[queue]);
      newest_.position.value += newest_.length + (Below(5) == 0 ? 1 + Below(1 << 24) : 12);
      if (Below(3) == 0) newest_.length = static_cast<uint32_t>(Below(1 << 22));
      if (Below(5) == 0) newest_.tag_hash = static_cast<uint32_t>(random_());
      if (Below(5) == 0) newest_.store_time_ms += Below(1000);
      if (Below(9) == 0) newest_.group = Below(4) == 0 ? random_() : 0;
      newest_.held = Below(newest_.held == 0 ? 400 : 2) == 0 ? 1 + Below(INT64_MAX) : 0;
      appended_[queue].push_back(newest_);
      writer_.Append(queue, newest_);
      QueueIndex::Append(single_batch_, queue, newest_);
    }
  }

  // Often among the newest entries, so that edits meet each other, and runs that are not written yet.
  void Edit(QueueId queue) {
    const std::vector<QueueEntry>& all = appended_[queue];
    if (all.empty()) return;
    QueueEntry entry = all.rbegin()[Below(std::min<int64_t>(std::ssize(all), Below(2) == 0 ? 8 : 1000))];
    if (Below(2) == 0) {
      entry.copy = {++newest_.position.value};
      writer_.Replace(queue, entry);
      QueueIndex::Append(single_batch_, queue, entry);
    } else {
      writer_.Forget(queue, entry);
      single_batch_.Delete(QueueEntryKey(queue, entry.offset));
      QueueIndex::ForgetGroup(single_batch_, queue, entry);
    }
  }

  void Change(QueueId queue) {
    if (Below(80) != 0) return Below(2) == 0 ? Append(queue) : Edit(queue);
    writer_.Remove(queue);
    QueueIndex::Remove(single_batch_, queue);
  }

  // As retention does it: in steps that end anywhere, up to where some batch has ended.
  void Trim(QueueId queue) {
    const int64_t to = std::exchange(trim_to_[queue], std::ssize(appended_[queue])), step = Below(to + 1);
    for (KvBatch* batch : {&run_batch_, &single_batch_}) {
      QueueIndex::Trim(*batch, queue, 0, step);
      QueueIndex::Trim(*batch, queue, step, to);
    }
  }

  void Write() {
    if (Below(2) == 0) writer_.PackHeld();
    ASSERT_TRUE(writer_.Finish().ok());
    runs_.Write(std::exchange(run_batch_, {}));
    singles_.Write(std::exchange(single_batch_, {}));
  }

  void CompareReads(QueueId queue) {
    const std::vector<QueueEntry>& all = appended_[queue];
    if (all.empty()) return;
    const QueueIndex runs(runs_), singles(singles_);
    const int64_t from = std::max<int64_t>(0, std::ssize(all) - Below(500)), to = from + Below(Below(2) == 0 ? 4 : 500);
    const auto max = static_cast<size_t>(Below(400));
    const QueueEntry& sought = all[std::min(all.size() - 1, static_cast<size_t>(from + Below(to - from + 2)))];
    const absl::Time time = absl::FromUnixMillis(sought.store_time_ms);

    ASSERT_EQ(runs.Read(queue, from, to, max).value(), singles.Read(queue, from, to, max).value());
    ASSERT_EQ(runs.FindByTime(queue, {to, from}, time).value(), singles.FindByTime(queue, {to, from}, time).value());
    ASSERT_EQ(runs.FindByPosition(queue, {to, from}, sought.position).value(),
              singles.FindByPosition(queue, {to, from}, sought.position).value());
  }

  // The index of runs goes on from what an older program has written.
  void BeginWithSingleRows() {
    KvBatch all;
    all.DeleteRange("", "\xff");
    for (const auto& [key, value] : singles_.Contents()) all.Put(key, value);
    runs_.Write(all);
  }

  void CompareAllEntries(QueueId queue) {
    constexpr size_t kAll = 1'000'000;
    ASSERT_EQ(QueueIndex(runs_).Read(queue, 0, INT64_MAX, kAll).value(),
              QueueIndex(singles_).Read(queue, 0, INT64_MAX, kAll).value());
  }

  const ::testing::ScopedTrace seed_{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())};
  std::mt19937_64 random_{sim::TestSeed()};
  MemKv runs_, singles_;
  KvBatch run_batch_, single_batch_;
  GroupIndex groups_{runs_};
  QueueWriter writer_{runs_, groups_, run_batch_};
  QueueEntry newest_;
  std::map<QueueId, std::vector<QueueEntry>> appended_;
  std::map<QueueId, int64_t> trim_to_;
};

TEST_F(QueueRunsModelTest, RunsSayWhatSingleRowsSay) {
  for (int round = 0; round < 400 && !HasFailure(); ++round) {
    if (Below(4) == 0) {
      Trim(AnyQueue());
    } else {
      for (int64_t changes = Below(12); changes > 0; --changes) Change(AnyQueue());
    }
    Write();
    if (round == 20) BeginWithSingleRows();

    CompareReads(AnyQueue());
    for (int32_t queue = 0; round % 5 == 0 && queue < 3; ++queue) CompareAllEntries({1, queue});
  }
}

TEST_F(QueueRunsModelTest, RunsNeedFewerRows) {
  for (int i = 0; i < 30; ++i) Append(AnyQueue());
  Write();

  EXPECT_LT(runs_.Contents().size(), singles_.Contents().size());
}

}  // namespace
}  // namespace fulmar::index
