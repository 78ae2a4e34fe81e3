#include "services/classic/wire/signed_text.h"

#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "services/common/security/signature.h"

namespace fulmar::classic {
namespace {

std::string Signature(const Frame& request) {
  const security::Mac mac = security::Sign("12345678", SignedText(request));
  return absl::Base64Escape(std::string(mac.begin(), mac.end()));
}

// Signatures that the official signer gives for key `rocketmq` and secret `12345678`.
TEST(SignedTextTest, GivesTheOfficialSignatures) {
  Frame route;
  route.code = 105;
  route.fields.Add("topic", "demo");
  route.fields.Add("AccessKey", "rocketmq");
  route.fields.Add("Signature", "is not part of it");
  EXPECT_EQ(SignedText(route), "rocketmqdemo");
  EXPECT_EQ(Signature(route), "PbU/PL46SkSY+fJOsV4UCO86JJo=");

  Frame send;
  send.code = 310;
  for (const auto& [name, value] : std::vector<std::pair<std::string, std::string>>{{"n", "broker-a"},
                                                                                    {"a", "pg"},
                                                                                    {"b", "demo"},
                                                                                    {"c", "TBW102"},
                                                                                    {"d", "4"},
                                                                                    {"e", "1"},
                                                                                    {"f", "0"},
                                                                                    {"g", "1700000000000"},
                                                                                    {"h", "0"},
                                                                                    {"i",
                                                                                     "TAGS\x01"
                                                                                     "a\x02"},
                                                                                    {"j", "0"},
                                                                                    {"k", "false"},
                                                                                    {"m", "false"},
                                                                                    {"AccessKey", "rocketmq"}})
    send.fields.Add(name, value);
  send.body = common::SharedBytes("hi");
  EXPECT_EQ(Signature(send), "JwQnCw/C7iGzLVlZXdTjoMGO1Xo=");
}

TEST(SignedTextTest, LeavesOutWhatClientsAddAfterSigning) {
  Frame query;
  query.version = 399;
  query.fields.Add("topic", "demo");
  query.fields.Add("_UNIQUE_KEY_QUERY", "true");
  query.fields.Add("__ZONE_NAME", "east");
  EXPECT_EQ(SignedText(query), "demo");
  query.version = 400;
  EXPECT_EQ(SignedText(query), "truedemo");
}

}  // namespace
}  // namespace fulmar::classic
