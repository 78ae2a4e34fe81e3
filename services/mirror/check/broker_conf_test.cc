#include "services/mirror/check/broker_conf.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_replace.h"

namespace fulmar::mirror {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::Field;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;
using testing::Pair;

BrokerConf ConfOf(std::string_view text) { return BrokerConf::Parse(text, "conf/broker.conf").value(); }

std::string AsUtf16(std::string_view ascii) {
  std::string text = "\xff\xfe";
  for (const char c : ascii) text += {c, '\0'};
  return text;
}

TEST(BrokerConfTest, ReadsTheSameSettingsHoweverTheFileWasSaved) {
  const std::string plain = "fileReservedTime=168\nmessageDelayLevel=1s 90s 1d\n";
  for (const std::string& text : std::vector<std::string>{
           plain, "\xef\xbb\xbf" + plain, absl::StrReplaceAll(plain, {{"\n", "\r\n"}}),
           absl::StrReplaceAll(plain, {{"\n", "\r"}}), AsUtf16(plain), "# 保留七天\n\n  ! maxMessageSize=1\n" + plain,
           "# GBK, which ends like a backslash: \xd5\\\n" + plain,
           "\t fileReservedTime = 168\nmessageDelayLevel\t:  1s 90s 1d  ",
           "fileReservedTime 168\nmessageDelayLevel 1s 90s 1d\\",
           "fileReserved\\\n  Time=1\\\r\n\t68\nmessageDelayLevel=1s \\\n    90s \\\n    1d\\\n\n",
           "file\\u0052eservedTime=\\u003168\nmessageDelayLevel=1s\\ 90s\\ 1d\n", plain + "fileReservedTime=168\n"}) {
    const BrokerConf conf = ConfOf(text);

    EXPECT_THAT(conf.settings, ElementsAre(Pair("fileReservedTime", "168"), Pair("messageDelayLevel", "1s 90s 1d")))
        << text;
    EXPECT_THAT(conf.unclear, IsEmpty()) << text;
  }
}

TEST(BrokerConfTest, TwoBackslashesDoNotContinueALine) {
  EXPECT_THAT(ConfOf("a=D:\\\\\nb=数据\n").settings, ElementsAre(Pair("a", "D:\\"), Pair("b", "数据")));
}

TEST(BrokerConfTest, WhatRocketMqReadsInAnotherWayThanItIsMeantIsNamedWithItsLine) {
  for (const std::string line :
       {"fileReservedTime=168 ", "fileReservedTime=168 # hush", "fileReservedTime=7d",
        "fileReservedTime=", "aclEnable=true ", "aclEnable=yes", "aclEnable", "messageDelayLevel=\"1s 5s\"",
        "messageDelayLevel=1s,5s", "fileReservedTime＝168", "\xc2\xa0 fileReservedTime=168", "保留 七天",
        "Settings of hush", "1h 2h", "=hush", "[broker]"}) {
    const BrokerConf conf = ConfOf("# first\r\nbrokerName=a\r\n" + line + "\r\n");

    EXPECT_THAT(conf.unclear,
                ElementsAre(AllOf(Field(&Finding::id, "broker.conf:3"), Field(&Finding::text, Not(HasSubstr("hush"))))))
        << line;
    EXPECT_THAT(conf.settings, ElementsAre(Pair("brokerName", "a"))) << line;
  }
}

TEST(BrokerConfTest, OfTwoValuesTheLaterCountsAndBothLinesAreNamed) {
  const BrokerConf conf = ConfOf("fileReservedTime=48\nfileReservedTime=168\n");

  EXPECT_EQ(conf.settings.at("fileReservedTime"), "168");
  EXPECT_THAT(conf.unclear, ElementsAre(Field(&Finding::text, AllOf(HasSubstr("conf:2: "), HasSubstr("line 1")))));
}

TEST(BrokerConfTest, AnEmptyFileAndABrokenEscapeAreRefused) {
  for (const char* const text : {"", "\xef\xbb\xbf", " \r\n# 注释\r\n"})
    EXPECT_THAT(BrokerConf::Parse(text, "f").status().ToString(), HasSubstr("f:1: the file is empty"));
  EXPECT_THAT(BrokerConf::Parse("a=1\nb=C:\\users\n", "f").status().ToString(), HasSubstr("f:2: \\u needs four"));
}

TEST(BrokerConfTest, IsComparedByMeaningWithTheBrokerThatItNames) {
  const std::map<std::string, BrokerFacts> brokers = {
      {"a", {{{"fileReservedTime", "72"}, {"messageDelayLevel", "60s"}}}}, {"b", {{{"messageDelayLevel", "5s"}}}}};

  const Findings findings =
      ConfOf("brokerName=a\nmessageDelayLevel=1m\nfileReservedTime=168\nlistenPort=1\n").CompareWith(brokers);

  EXPECT_THAT(findings,
              ElementsAre(Field(&Finding::text, HasSubstr(":3: broker 'a' runs with another fileReservedTime"))));
}

}  // namespace
}  // namespace fulmar::mirror
