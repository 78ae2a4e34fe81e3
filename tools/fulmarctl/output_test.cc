#include "tools/fulmarctl/output.h"

#include <gtest/gtest.h>

namespace fulmar::ctl {
namespace {

TEST(TableTest, ColumnsAreAsWideAsTheirWidestCellAndLinesEndWithoutSpaces) {
  EXPECT_EQ(Table({"A", "NAME"}, {{"100", "x"}, {"1", "longer"}}),
            "A    NAME\n"
            "100  x\n"
            "1    longer\n");
}

TEST(TableTest, CountsCharactersNotBytes) { EXPECT_EQ(Table({"A", "B"}, {{"äö", "x"}}), "A   B\näö  x\n"); }

TEST(TextTest, BytesAndAgesReadLikeAPersonWouldSayThem) {
  EXPECT_EQ(BytesText(1023), "1023 B");
  EXPECT_EQ(BytesText(1536), "1.5 KiB");
  EXPECT_EQ(AgeText(absl::Milliseconds(20)), "20ms");
  EXPECT_EQ(AgeText(absl::Seconds(192)), "3m 12s");
  EXPECT_EQ(AgeText(absl::Hours(50)), "2d 2h");
}

TEST(PlainTextTest, TellsTextFromBinary) {
  EXPECT_TRUE(IsPlainText("hello\n\tgrüße €"));
  EXPECT_TRUE(IsPlainText(""));
  EXPECT_FALSE(IsPlainText(std::string_view("a\0b", 3)));
  EXPECT_FALSE(IsPlainText("\xff\xfe"));
  EXPECT_FALSE(IsPlainText("\xe2\x82"));
  EXPECT_FALSE(IsPlainText("\x1b[31m"));
  for (const char* const invalid : {"\xed\xa0\x80", "\xe0\x80\xaf", "\xf0\x80\x80\xaf", "\xf4\x90\x80\x80"}) {
    EXPECT_FALSE(IsPlainText(invalid));
    EXPECT_EQ(PreviewText(invalid, std::string_view(invalid).size(), 40), "(binary)");
    EXPECT_TRUE(EscapedText(invalid).starts_with("\\x"));
  }
}

TEST(PreviewTextTest, ShowsTheBeginningOnOneLine) {
  EXPECT_EQ(PreviewText("short", 5, 10), "short");
  EXPECT_EQ(PreviewText("two\nlines", 9, 10), "two lines");
  EXPECT_EQ(PreviewText("longer than that", 16, 6), "longer…");
  EXPECT_EQ(PreviewText("grüße", 7, 3), "grü…");
  EXPECT_EQ(PreviewText("only the beginn", 100, 40), "only the beginn…");
  EXPECT_EQ(PreviewText("cut in a \xe2\x82", 100, 40), "cut in a …");
  EXPECT_EQ(PreviewText("\xff\xfe\x01\x02\x03", 5, 40), "(binary)");
  EXPECT_EQ(PreviewText(std::string_view("a\0b", 3), 3, 40), "(binary)");
  EXPECT_EQ(PreviewText("", 0, 40), "");
}

TEST(EscapedTextTest, OnlyControlCharactersAndBrokenBytesChange) {
  EXPECT_EQ(EscapedText("order-17 订单 é\\"), "order-17 订单 é\\");
  EXPECT_EQ(EscapedText(std::string_view("a\0\n\x1b[2J\x7f", 8)), R"(a\x00\x0a\x1b[2J\x7f)");
  EXPECT_EQ(EscapedText("\u009b\xff\xe8"), R"(\xc2\x9b\xff\xe8)");
}

TEST(ExitCodeTest, ScriptsCanTellWhatWentWrong) {
  EXPECT_EQ(ExitCodeOf(absl::OkStatus()), 0);
  EXPECT_EQ(ExitCodeOf(absl::InvalidArgumentError("")), 2);
  EXPECT_EQ(ExitCodeOf(absl::NotFoundError("")), 3);
  EXPECT_EQ(ExitCodeOf(absl::AlreadyExistsError("")), 4);
  EXPECT_EQ(ExitCodeOf(absl::UnavailableError("")), 5);
  EXPECT_EQ(ExitCodeOf(absl::PermissionDeniedError("")), 6);
  EXPECT_EQ(ExitCodeOf(absl::InternalError("")), 1);
}

}  // namespace
}  // namespace fulmar::ctl
