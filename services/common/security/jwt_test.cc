#include "services/common/security/jwt.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "services/common/security/token_testing.h"

namespace fulmar::security {
namespace {

// Tokens for {"sub":"someone"} and their keys, made with another implementation, the npm package jose.
struct ForeignToken {
  std::string_view algorithm, key, text;
};
constexpr ForeignToken kForeignTokens[] = {
    {"RS256", "RSA",
     "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJzb21lb25lIn0.Oi49FstaEZdaGfiFzjN9w1_n88qgdoWh_9Fs5WZnPxZQ2PJ2DPJJOpH"
     "G9Nnk-AiRSxjzrk-dhXAmeco2VWwxKjL8A5anxeDosu8y8n6YyTpmjs1IYjUi1c_YoPtEXuIwQbTkAROuMGUjsEDWL36ZkPkX1nz"
     "BtuExmyGtJomPvHpmrb3I5oEADbT7LIS27yrLREFF8yQTT7-VkKPXumt3DqMizqvcnEGcsmozHOdYpYFZ9UbpLtbkkMnxsCd_YKm"
     "mismquNi-aL2lQHNJajKlu3Mn_W16dgrCcKUSzGBOSoylWV57OyLcGdoYYnBRSbEIpt_pb1gpDrIqeT_wXvxgow"},
    {"RS384", "RSA",
     "eyJhbGciOiJSUzM4NCJ9.eyJzdWIiOiJzb21lb25lIn0.coPYEsde9-kjbUp3LKN1aMn8fLy1YX_JJqSdPjZraPWZ4hmbIrywvks"
     "YhCUQSxkaZdB94I02N6J3o2vE7_dm0y_E1RXByvf1QM3DEj80gpzEVZKgzVCOvEDmFT_fkaVjwe4nMblQZlO4piZf3-GZVJdgiRS"
     "tmsH9hzqzCkoqUHn6bcLybR6OqgimZ5wziZuQy9P8j_27sxvr-yhLxagF6hb3r8J9dIzkqgzN2n0r_Ik-AtokpBDeqsGm1ZWUo5S"
     "Qow1wnCIPlkupwEfowvYBkIe9DauvSppZZt9P5MsOSQedm_XUk4NkNy2Z47XdlslZfwF2F97OjqEg9bEJtWb4VQ"},
    {"RS512", "RSA",
     "eyJhbGciOiJSUzUxMiJ9.eyJzdWIiOiJzb21lb25lIn0.Euf_W40f3SRgaBzNqBn_-zOEhskJNNVp8F3lPUHvrOBzV3vRNKcJj0t"
     "yZcMlRJVyj20RL11Y09Id2EXzKopVBkziD43AaaFS7alXYwXIYknDmxdJAN4nRKsox25UKYO389am5HpcYJT9AlS_ukARLpeWAeY"
     "hGTX2eM8m-W0AbJ1BKrejW4s2vRlOO61_y1PQPCDYs5us7lXc403FHihRFU_i9UGU0ErRiaaaCoOP4MmgRrFhS3c0AgNOatPqyjq"
     "KTGpoTfFSSKLq-3ZlK8950X9o78OcBI5u9syse9Z4Vl1FGWqG-zgoeK2AmJOxg1WYLkLonkbo3kTyDCGeXdNz5w"},
    {"PS256", "RSA",
     "eyJhbGciOiJQUzI1NiJ9.eyJzdWIiOiJzb21lb25lIn0.SynDdl60Z9kC73o-f3wcgY2uIJNvRSjJlIHqMl6G81gN746fDqb-ott"
     "gxJ6l14UtI-Tlgx72YeQLy9YBs3oT9vXim7PF3VqlyUJd16StWha601HH2AjpwXundtwRLxKXaCD1sryG9N5-n2Gr0_IIoMD20kv"
     "cVCQ6fMfqgcUyuGYclQzYN2wx0nEkeJi35sFaKm_ySGC8N2u5B7NoxNXdXCmS5nsiR8BiQ6vBPheDNf4asyzYReXN9qc0wxfraz-"
     "RB5Qisd61C8mn5kDc6kYr0TmWfCxjB6aKtxaspA5OjI91-SisLIOled5A699l1LjBO9WolkJfpGa5jG3TbRHCtQ"},
    {"PS384", "RSA",
     "eyJhbGciOiJQUzM4NCJ9.eyJzdWIiOiJzb21lb25lIn0.n7YNDTps2VVTiwzfeqaHubBOeHjMylXiuFN2ipIu2u0EkNys3gN9n2C"
     "mZkAVvyCfLAM34V4-AoB9-vR1QDXlCxywe1k66KoupHV0ZrhX_DCmkeQkUijp6qNCqo8ONRfzwu_wX3OspyqmTYdOot4YJWFxsnn"
     "sGYPL0OX6O180l4LCmuMlxwwdei2zz2cwvmBHRozZ51hNGltQr4HJ9Ydn24gnQXccnst8uP2kn4cgzOASnvXveNdSk84VqrDpHWK"
     "HBnMEPb_uQZ9mwLzTZpYAp8PgtNhn74hpihDBAL4zEmZ8rgG6BIw5UNju_ybLakZyUloqnNoDYMqQ4Kov9AUbVw"},
    {"PS512", "RSA",
     "eyJhbGciOiJQUzUxMiJ9.eyJzdWIiOiJzb21lb25lIn0.CMudn0Ak3ME2KdASxUG2PWut12GMjrMneXiQkLohEA8-Wt6UhNIwgDs"
     "TDMgPh8XI8jsDk3c-9uhfC5lphCQPOE4OsED5YT_40DbCqsOEhgzr_blU7RT08IyWOD0Vvgolpa3h6CLz1gyurOzpQNGJqftV3F6"
     "9whLkr5uKNlnf85hkL2jbtQNcn4M1zHxrPclq4wXAhktcRoDeKYJm4rHjZA_Fd6vGNmynGSIQuB5fSwSIy7wjxx0kJVVconPk83N"
     "v2qvbNocpOiKilciXIteP3PqhkYhObw0D6qZot9EFO1I_mYdGtPz9CD20xpgLu_shhPG-_wYAc3PlkLW8sniNyQ"},
    {"ES256", "P-256",
     "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJzb21lb25lIn0.T1KoS2C35f5-fECp1vBl_gRPPdzcwbzkoIJVZX4-nDCXJpNevwtziYc"
     "i9GRZaEDXJTFQQ7NA2s5Iw-1o3Os7Ig"},
    {"ES384", "P-384",
     "eyJhbGciOiJFUzM4NCJ9.eyJzdWIiOiJzb21lb25lIn0.fNqbnV6qsVY3gHW7f5U_H2zp2pa1fGhQYbZXzTwUB7RGQW2E1EJNbct"
     "IgPvIs5esY3gREKRyAJtP1UDp2WuXDvA7qeRZeAlrfTQVXg-SXVKgZB_6e-bM7wzNm_kCO0Ww"},
    {"ES512", "P-521",
     "eyJhbGciOiJFUzUxMiJ9.eyJzdWIiOiJzb21lb25lIn0.AS0sc-MeLrAJXm-9lQO4mGu0DX_agwiOBf41XIsaJnF1lVxczz6uVGR"
     "SufxmxhRwN3F8CKFpXjBbY-qPv8A0O74JAckHvsKqzEtOkQG-l_6Za_T0gATO3ukeqHwtA-cA-i-ZK1ZxKbHidXNy14qc01m5N0L"
     "fwGiglbzihHoN4O3_EtKu"},
};

nlohmann::json ForeignKeys() {
  return {{{"kid", "RSA"},
           {"kty", "RSA"},
           {"n",
            "puvH5TF4zsn3NzgnWCVNpzQUIPazAut4xRpDEJp24FgDZtPfAAlXNTv_BrWu1OQ-96uxFLy5oGidumththzy5TM27lbv1LYA9kba"
            "eWECtN_g66L9ApkFmsSwtFM2DqqvXC9mnxHHThKmtBaclC7hu5OKA5t7RveKBEVwdGVBP6J5B2eQ-QUZhKR4jmUBj_FM4wLYiTwA"
            "zfu2HnUfZlxHJ1duYuTGZQkvV6nAisE33bNMwX3Xhp0c9ourv94i_w-5DIfIaa2_wH7hcSFRj9GQTi3T0IiWScDhP8FBXjAbp9A4"
            "QsfpNnKdF2OfnJv2huH_-HHYiNokcbKLBQCK_xl--Q"},
           {"e", "AQAB"}},
          {{"kid", "P-256"},
           {"kty", "EC"},
           {"x", "SIWJSti7jrRuJYjFx9W5R1b50kSLcFT2JvMPyk91uBY"},
           {"y", "_rDU1CXACkWb6hGxMkirA-qS_Im7wvEEn6fHJE69HgQ"},
           {"crv", "P-256"}},
          {{"kid", "P-384"},
           {"kty", "EC"},
           {"x", "IjOK46ZbxmRgL2F2IG5IazASGXZBxDZ60sxG9yNd_lKj9Gts27p0jT2F3OXu5rn9"},
           {"y", "DzOiyE63RdkeWfhN5zG9XfR9Batyw_89FJnBRHiO-DllBZgfuYR80XK516xoj448"},
           {"crv", "P-384"}},
          {{"kid", "P-521"},
           {"kty", "EC"},
           {"x", "AfyUMvQSjotJSpxD8KdwsJ0KcpfrgVQbg4WU6EPed8N0_pgkTZbNhtf0A7RFi00qdreF51s2FsUUXK_wYyWt5glR"},
           {"y", "AGib_WGvdRIbV8LGRDgndnbgIlHWM7NmPFUgRIO_rCpWywS9k1so1PByPmH-EBRJ3Y-qOL26JlbjZbGanuB5S3Z6"},
           {"crv", "P-521"}}};
}

bool IsSignedByForeignKey(std::string_view token, std::string_view key) {
  const auto keys = KeySet::Parse(nlohmann::json{{"keys", ForeignKeys()}}.dump());
  const absl::StatusOr<Jwt> jwt = Jwt::Parse(token);
  return jwt.ok() && jwt->IsSignedBy(*keys.value()->Find(key));
}

std::string SignatureIn(std::string_view token) {
  std::string signature;
  EXPECT_TRUE(absl::WebSafeBase64Unescape(token.substr(token.rfind('.') + 1), &signature));
  return signature;
}

std::string TokenWith(std::string_view algorithm, const std::string& subject, const std::string& signature) {
  return JoinParts(nlohmann::json{{"alg", algorithm}}.dump(), nlohmann::json{{"sub", subject}}.dump(), signature);
}

TEST(JwtTest, ATokenOfEachAlgorithmPassesWithItsKeyAndNoOther) {
  for (const ForeignToken& token : kForeignTokens) {
    for (const std::string_view key : {"RSA", "P-256", "P-384", "P-521"})
      EXPECT_EQ(IsSignedByForeignKey(token.text, key), key == token.key) << token.algorithm << " with " << key;
  }
}

TEST(JwtTest, NoChangedTokenPasses) {
  for (const ForeignToken& token : kForeignTokens) {
    SCOPED_TRACE(token.algorithm);
    const std::string good = SignatureIn(token.text);
    ASSERT_EQ(TokenWith(token.algorithm, "someone", good), token.text);
    std::string flipped = good;
    flipped.back() ^= 1;

    EXPECT_FALSE(IsSignedByForeignKey(TokenWith(token.algorithm, "boss", good), token.key));
    for (const std::string& bad : {flipped, good + '\0', '\0' + good, good.substr(1), std::string(good.size(), '\0')})
      EXPECT_FALSE(IsSignedByForeignKey(TokenWith(token.algorithm, "someone", bad), token.key));
    for (const ForeignToken& other : kForeignTokens)
      EXPECT_EQ(IsSignedByForeignKey(TokenWith(other.algorithm, "someone", good), token.key), &other == &token);
  }
}

TEST(JwtTest, AnEllipticKeyMustBeAPointOnAKnownCurve) {
  const nlohmann::json good = ForeignKeys()[1];
  const auto is_taken = [&good](const nlohmann::json& changes) {
    nlohmann::json key = good;
    key.update(changes);
    return KeySet::Parse(nlohmann::json{{"keys", {key}}}.dump()).ok();
  };

  EXPECT_TRUE(is_taken({{"crv", "P-256"}}));
  EXPECT_FALSE(is_taken({{"crv", "P-384"}}));
  EXPECT_FALSE(is_taken({{"crv", "secp256k1"}}));
  EXPECT_FALSE(is_taken({{"y", good["x"]}}));
  EXPECT_FALSE(is_taken({{"y", "not base64!"}}));
}

}  // namespace
}  // namespace fulmar::security
