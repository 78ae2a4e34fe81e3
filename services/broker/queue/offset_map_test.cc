// The containers of GroupQueue against those of the standard library.
#include "services/broker/queue/offset_map.h"

#include <cstdint>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "services/broker/queue/due_times.h"
#include "services/broker/queue/offset_set.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

// Calls `change(adds, offset, number of the run)` for runs of offsets, long and short, that often overlap.
template <class Change, class Compare>
void ChangeInRuns(Change change, Compare compare) {
  SCOPED_TRACE(::testing::Message() << "FULMAR_SEED=" << sim::TestSeed());
  std::mt19937_64 random(sim::TestSeed());
  for (int run = 0; run < 1000 && !::testing::Test::HasFailure(); ++run) {
    const bool adds = random() % 2 == 0;
    const auto first = static_cast<int64_t>(random() % 300 + (random() % 2 << 40));
    const auto count = static_cast<int64_t>(random() % (run % 2 == 0 ? 3 : 150));
    for (int64_t offset = first; offset <= first + count; ++offset) change(adds, offset, run);
    compare(first);
  }
}

TEST(OffsetMapTest, BehavesLikeAnOrderedMap) {
  OffsetMap<int64_t> map;
  std::map<int64_t, int64_t> expected;
  const auto change = [&](bool adds, int64_t offset, int) {
    ASSERT_EQ(map.Find(offset) != nullptr, expected.contains(offset));
    if (adds) {
      EXPECT_EQ(map[offset] += offset, expected[offset] += offset);
    } else if (expected.erase(offset) > 0) {
      map.Erase(offset);
    }
  };
  ChangeInRuns(change, [&](int64_t from) {
    std::vector<std::pair<int64_t, int64_t>> all;
    map.ForEach([&](int64_t offset, int64_t value) { all.emplace_back(offset, value); });
    EXPECT_EQ(all, decltype(all)(expected.begin(), expected.end()));
    EXPECT_EQ(map.size(), expected.size());
    const auto next = expected.lower_bound(from);
    EXPECT_EQ(map.FirstFrom(from).value_or(-1), next == expected.end() ? -1 : next->first);
  });
}

TEST(OffsetMapTest, AFewValuesThatStayDoNotKeepTheRoomOfTheirNeighbours) {
  const auto alive = std::make_shared<int>();
  OffsetMap<std::shared_ptr<int>> map;
  for (int64_t offset = 0; offset < 6400; ++offset) map[offset] = alive;

  for (int64_t offset = 0; offset < 6400; ++offset) {
    if (offset % 64 != 5) map.Erase(offset);
  }

  EXPECT_LE(alive.use_count(), 2 * 100 + 64);
}

TEST(OffsetSetTest, BehavesLikeAnOrderedSet) {
  OffsetSet set;
  std::set<int64_t> expected;
  const auto change = [&](bool adds, int64_t offset, int) {
    ASSERT_EQ(set.Has(offset), expected.contains(offset));
    if (adds) {
      set.Add(offset);
      expected.insert(offset);
    } else {
      set.Erase(offset);
      expected.erase(offset);
    }
  };
  ChangeInRuns(change, [&](int64_t) {
    std::vector<int64_t> all;
    set.ForEach([&](int64_t offset) { all.push_back(offset); });
    EXPECT_EQ(all, decltype(all)(expected.begin(), expected.end()));
    EXPECT_EQ(set.First().value_or(-1), expected.empty() ? -1 : *expected.begin());
  });
}

TEST(DueTimesTest, BehavesLikeAnOrderedSet) {
  DueTimes times;
  std::set<std::pair<int64_t, int64_t>> expected;
  const auto change = [&](bool adds, int64_t offset, int run) {
    const int64_t time_ms = run % 3;
    if (adds) {
      times.Add(time_ms, offset);
      expected.emplace(time_ms, offset);
    } else {
      times.Erase(time_ms, offset);
      expected.erase({time_ms, offset});
    }
  };
  ChangeInRuns(change, [&](int64_t) {
    ASSERT_EQ(times.size(), expected.size());
    for (int due = 0; due < 5 && !expected.empty(); ++due) {
      ASSERT_EQ(std::pair(times.first_ms(), times.first_offset()), *expected.begin());
      times.Erase(times.first_ms(), times.first_offset());
      expected.erase(expected.begin());
    }
  });
}

}  // namespace
}  // namespace fulmar::broker
