#include "services/broker/merging/twin_settings.h"

#include <gtest/gtest.h>

namespace fulmar::broker {
namespace {

using index::Capacity;
using index::Overflow;
using index::Retention;

Retention Merged(const Retention& own, const Retention& other) {
  return KeepingWhatEitherKeeps({.retention = own}, {.retention = other}, absl::Hours(72)).retention;
}

Capacity Merged(const Capacity& own, const Capacity& other) {
  return KeepingWhatEitherKeeps({.capacity = own}, {.capacity = other}, absl::Hours(72)).capacity;
}

TEST(TwinSettingsTest, TheLongerTimeCountsWhereNoneMeansTheUsualOne) {
  const Retention usual, hour{.time = absl::Hours(1)}, month{.time = absl::Hours(720)};

  EXPECT_EQ(Merged(hour, usual), usual);
  EXPECT_EQ(Merged(usual, hour), usual);
  EXPECT_EQ(Merged(month, usual), month);
  EXPECT_EQ(Merged(usual, month), month);
}

TEST(TwinSettingsTest, ACompactedTopicKeepsItsKeysForEver) {
  const Retention compacted{.latest_of_key = true}, month{.time = absl::Hours(720)};

  EXPECT_EQ(Merged(compacted, month), compacted);
  EXPECT_EQ(Merged(month, compacted), Retention{.time = index::kMaxRetention});
}

TEST(TwinSettingsTest, TheOverflowThatDropsLessCounts) {
  const Capacity dropping{.messages = 5, .overflow = Overflow::kDropOldest},
      archiving{.messages = 5, .overflow = Overflow::kArchive}, refusing{.messages = 5, .overflow = Overflow::kReject};

  EXPECT_EQ(Merged(dropping, archiving), archiving);
  EXPECT_EQ(Merged(archiving, dropping), archiving);
  EXPECT_EQ(Merged(archiving, refusing), refusing);
  EXPECT_EQ(Merged(refusing, dropping), refusing);
  EXPECT_EQ(Merged(dropping, Capacity()), Capacity());
}

}  // namespace
}  // namespace fulmar::broker
