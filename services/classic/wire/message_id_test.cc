#include "services/classic/wire/message_id.h"

#include <gtest/gtest.h>

#include "services/common/sim/seeded_random.h"

namespace fulmar::classic {
namespace {

TEST(OffsetMessageIdTest, IsTheHexOfAddressPortAndPosition) {
  const OffsetMessageId id{.store = Host::Of("127.0.0.1", 10911), .position = 0x1234};

  EXPECT_EQ(id.ToText(), "7F00000100002A9F0000000000001234");
  EXPECT_EQ(*OffsetMessageId::Parse(id.ToText()), id);
}

TEST(OffsetMessageIdTest, HasRoomForAnIpv6Address) {
  const OffsetMessageId id{.store = Host::Of("fd00::1", 8081), .position = -1};

  EXPECT_EQ(id.ToText(), "FD00000000000000000000000000000100001F91FFFFFFFFFFFFFFFF");
  EXPECT_EQ(*OffsetMessageId::Parse(id.ToText()), id);
}

TEST(OffsetMessageIdTest, RefusesOtherTexts) {
  for (const char* text : {"", "7F000001", "7F00000100002A9F000000000000123G", "7F00000100002A9F00000000000012345"})
    EXPECT_FALSE(OffsetMessageId::Parse(text).ok()) << text;
}

TEST(UniqueKeyTest, HoldsTheTimeWhereClientsLookForIt) {
  sim::SeededRandom random(7);
  const absl::Time second_of_may = absl::FromCivil(absl::CivilSecond(2026, 5, 1, 0, 0, 2), absl::UTCTimeZone());

  const std::string key = MakeUniqueKey(second_of_may, random);

  EXPECT_EQ(key.size(), 32u);
  EXPECT_EQ(key.substr(20, 8), "000007D0");
  EXPECT_NE(key, MakeUniqueKey(second_of_may, random));
}

}  // namespace
}  // namespace fulmar::classic
