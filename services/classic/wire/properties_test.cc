#include "services/classic/wire/properties.h"

#include <gtest/gtest.h>

namespace fulmar::classic {
namespace {

TEST(PropertiesTest, ReadsThemWithAndWithoutTheLastSeparator) {
  const std::vector<Property> expected = {{"TAGS", "a"}, {"KEYS", "k1 k2"}};

  EXPECT_EQ(ParseProperties("TAGS\x01"
                            "a\x02"
                            "KEYS\x01k1 k2"),
            expected);
  EXPECT_EQ(ParseProperties("TAGS\x01"
                            "a\x02"
                            "KEYS\x01k1 k2\x02"),
            expected);
}

TEST(PropertiesTest, LeavesOutPairsWithoutNameOrValue) {
  EXPECT_TRUE(ParseProperties("\x02\x02\x01\x02name\x01\x02\x01value\x02no separator").empty());
  std::string text;
  AppendProperty(text, "name", "");
  AppendProperty(text, "", "value");
  EXPECT_EQ(text, "");
}

TEST(PropertiesTest, FindsTheLastOfARepeatedName) {
  const std::string text =
      "a\x01"
      "1\x02"
      "a\x01"
      "2\x02";

  EXPECT_EQ(FindProperty(ParseProperties(text), "a"), "2");
  EXPECT_EQ(FindProperty(ParseProperties(text), "b"), "");
}

}  // namespace
}  // namespace fulmar::classic
