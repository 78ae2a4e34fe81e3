#include "services/common/grpc/call_context.h"

#include <string>

#include "gtest/gtest.h"

namespace fulmar::common {
namespace {

TEST(CallContextTest, TheFirstOfEqualHeadersCounts) {
  CallContext context;
  context.AddHeader("a", "");
  context.AddHeader("x-mq-client-id", "one");
  context.AddHeader("x-mq-client-id", "two");

  EXPECT_EQ(context.Header("x-mq-client-id"), "one");
  EXPECT_EQ(context.Header("a"), "");
  EXPECT_EQ(context.Header("x-mq"), "");
}

TEST(CallContextTest, EachOfManyHeadersIsFound) {
  CallContext context;
  for (size_t i = 1; i < 200; i += 2) context.AddHeader("x-" + std::to_string(i), std::string(i, 'v'));

  for (size_t i = 0; i < 300; ++i) EXPECT_EQ(context.Header("x-" + std::to_string(i)), std::string(i < 200 && i % 2 == 1 ? i : 0, 'v'));
  EXPECT_EQ(context.Header(""), "");
}

TEST(CallContextTest, TimeoutsAreReadInAllUnitsAndIgnoredIfTheyAreNone) {
  EXPECT_EQ(ParseGrpcTimeout("2H"), absl::Hours(2));
  EXPECT_EQ(ParseGrpcTimeout("3M"), absl::Minutes(3));
  EXPECT_EQ(ParseGrpcTimeout("99999999S"), absl::Seconds(99'999'999));
  EXPECT_EQ(ParseGrpcTimeout("250m"), absl::Milliseconds(250));
  EXPECT_EQ(ParseGrpcTimeout("7u"), absl::Microseconds(7));
  EXPECT_EQ(ParseGrpcTimeout("0n"), absl::ZeroDuration());
  for (const char* text : {"", "S", "5", "5s", "-5S", "100000000S", "1 S", "1.5S"}) EXPECT_EQ(ParseGrpcTimeout(text), absl::InfiniteDuration()) << text;
}

TEST(CallContextTest, ADeadlineCountsFromTheHeaders) {
  CallContext context, without;
  context.AddHeader("grpc-timeout", "1M");
  context.Begin("10.0.0.1");
  without.Begin("");

  EXPECT_LE(context.Remaining(), absl::Minutes(1));
  EXPECT_GT(context.Remaining(), absl::Seconds(10));
  EXPECT_EQ(without.Remaining(), absl::InfiniteDuration());
  EXPECT_EQ(context.peer(), "10.0.0.1");
}

TEST(CallContextTest, StatusTextsAreSentAsPrintableAscii) {
  EXPECT_EQ(EncodeGrpcMessage("100% of 'a b'"), "100%25 of 'a b'");
  EXPECT_EQ(EncodeGrpcMessage("ä\n\x7f"), "%C3%A4%0A%7F");
}

TEST(CallContextTest, StatusTextsAreReadAsTheyWereMeant) {
  for (const char* text : {"", "100% of 'a b'", "ä\n\x7f"}) EXPECT_EQ(DecodeGrpcMessage(EncodeGrpcMessage(text)), text);
  for (const char* text : {"%", "5 %", "%4", "%zz"}) EXPECT_EQ(DecodeGrpcMessage(text), text);
}

}  // namespace
}  // namespace fulmar::common
