#include "services/classic/wire/frame.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace fulmar::classic {
namespace {

// The request 105 for topic `demo`, as the official Java client 5.5.0 writes it in its two forms.
const std::string kJsonRequest = absl::HexStringToBytes("000000820000007e") +
                                 R"({"code":105,"extFields":{"topic":"demo"},"flag":0,"language":"JAVA","opaque":7,)"
                                 R"("serializeTypeCurrentRPC":"JSON","version":513})";
const std::string kBinaryRequest = absl::HexStringToBytes(
    "0000002801000024006900020100000007000000000000000000"
    "00000f0005746f7069630000000464656d6f");

absl::StatusOr<Frame> Parse(const std::string& with_length) {
  const absl::StatusOr<size_t> bytes = FrameBytesIn(with_length.substr(0, 4));
  if (!bytes.ok()) return bytes.status();
  EXPECT_EQ(*bytes, with_length.size() - 4);
  return ParseFrame(common::SharedBytes(with_length.substr(4)));
}

std::string WithHeader(const std::string& json) {
  const std::string length = {0, 0, static_cast<char>(json.size() >> 8), static_cast<char>(json.size())};
  return length + json;
}

TEST(FrameTest, ReadsARequestInBothForms) {
  for (const std::string& bytes : {kJsonRequest, kBinaryRequest}) {
    const absl::StatusOr<Frame> frame = Parse(bytes);

    ASSERT_TRUE(frame.ok()) << frame.status();
    EXPECT_EQ(frame->code, 105);
    EXPECT_EQ(frame->fields.Text("topic"), "demo");
    EXPECT_EQ(frame->language, kJava);
    EXPECT_EQ(frame->version, 513);
    EXPECT_EQ(frame->opaque, 7);
    EXPECT_FALSE(frame->is_answer);
    EXPECT_FALSE(frame->is_one_way);
    EXPECT_TRUE(frame->body.empty());
  }
}

TEST(FrameTest, WritesTheSameBytesAsTheOfficialClient) {
  for (const std::string& bytes : {kJsonRequest, kBinaryRequest}) EXPECT_EQ(EncodeFrame(*Parse(bytes)).Flat(), bytes);
}

TEST(FrameTest, KeepsEverythingInBothForms) {
  for (const HeaderForm form : {HeaderForm::kJson, HeaderForm::kBinary}) {
    Frame frame;
    frame.form = form;
    frame.code = 17;
    frame.language = kGo;
    frame.opaque = -3;
    frame.is_answer = true;
    frame.remark = "no \"topic\"\n\x01 caf\u00e9";
    frame.fields.Add("i",
                     "TAGS\x01"
                     "a\x02");
    frame.fields.Add("n", int64_t{-5'000'000'000});
    frame.body = common::SharedBytes("body");

    const absl::StatusOr<Frame> read = Parse(EncodeFrame(frame).Flat());

    ASSERT_TRUE(read.ok()) << read.status();
    EXPECT_EQ(read->code, 17);
    EXPECT_EQ(read->language, kGo);
    EXPECT_EQ(read->opaque, -3);
    EXPECT_TRUE(read->is_answer);
    EXPECT_EQ(read->remark, frame.remark);
    EXPECT_EQ(read->fields.all(), frame.fields.all());
    EXPECT_EQ(read->body.view(), "body");
  }
}

TEST(FrameTest, TakesWhatOtherClientsWriteIntoTheirJson) {
  const absl::StatusOr<Frame> frame = ParseFrame(common::SharedBytes(WithHeader(
      R"({"unknown":{"deep":[1,{"code":5}]},"remark":null,"flag":2,"code":10,"extFields":{"queueId":3,"batch":false,"x":null,"n":{"y":1}},"language":"COBOL"})")));

  ASSERT_TRUE(frame.ok()) << frame.status();
  EXPECT_EQ(frame->code, 10);
  EXPECT_TRUE(frame->is_one_way);
  EXPECT_EQ(*frame->fields.Int("queueId"), 3);
  EXPECT_FALSE(frame->fields.Flag("batch"));
  EXPECT_EQ(frame->fields.size(), 2u);
  EXPECT_EQ(frame->language, kOther);
}

TEST(FrameTest, RefusesWhatIsNoFrame) {
  const std::string deep(100'000, '[');
  for (const std::string& bytes :
       {std::string(), std::string("\x00\x00\x00", 3), std::string("\x02\x00\x00\x00", 4),
        std::string("\x00\x00\x00\x05{}", 6), WithHeader("{}"), WithHeader("[1]"), WithHeader(R"({"code":105)"),
        WithHeader(R"({"code":105} x)"), WithHeader("{\"code\":1,\"remark\":\"\xff\"}"),
        WithHeader(R"({"code":99999999999})"), WithHeader(absl::StrCat(R"({"a":)", deep.substr(0, 60'000))),
        std::string("\x01\x00\x00\x04\x00\x69\x00\x02", 8)}) {
    EXPECT_EQ(ParseFrame(common::SharedBytes(bytes)).status().code(), absl::StatusCode::kInvalidArgument)
        << absl::CHexEscape(bytes.substr(0, 80));
  }
}

TEST(FrameTest, KnowsATooLargeFrameByItsLength) {
  EXPECT_EQ(*FrameBytesIn(std::string("\x00\xff\xff\xfc", 4)), kMaxFrameBytes - 4);
  EXPECT_FALSE(FrameBytesIn(std::string("\x00\xff\xff\xfd", 4)).ok());
  EXPECT_FALSE(FrameBytesIn(std::string("\xff\xff\xff\xff", 4)).ok());
  EXPECT_FALSE(FrameBytesIn(std::string("\x00\x00\x00\x03", 4)).ok());
}

TEST(FieldsTest, NumbersMayHaveSignsAndSpacesButNothingElse) {
  const auto number = [](std::string_view text) {
    Fields fields;
    fields.AddCopy("n", text);
    return fields.Number("n").value_or(0);
  };

  EXPECT_EQ(number("-12"), -12);
  EXPECT_EQ(number(" +12 "), 12);
  EXPECT_EQ(number("12x"), 0);
  EXPECT_EQ(number("9223372036854775808"), 0);
}

TEST(FieldsTest, SayWhichFieldIsWrong) {
  Fields fields;
  fields.Add("queueId", "four");
  fields.Add("offset", int64_t{1} << 40);

  EXPECT_EQ(fields.Int("topic").status().message(), "the header field 'topic' is missing");
  EXPECT_EQ(fields.Int("queueId").status().message(), "the header field 'queueId' is 'four', which is no whole number");
  EXPECT_FALSE(fields.Int("offset").ok());
  EXPECT_EQ(*fields.Number("offset"), int64_t{1} << 40);
  EXPECT_EQ(*fields.NumberOr("absent", -1), -1);
}

}  // namespace
}  // namespace fulmar::classic
