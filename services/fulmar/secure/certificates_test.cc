#include "services/fulmar/secure/certificates.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/common/security/x509.h"

namespace fulmar::secure {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;

class CertificatesTest : public ::testing::Test {
 protected:
  static absl::Time Day(int number) { return absl::FromUnixSeconds(1'800'000'000) + number * absl::Hours(24); }

  static KeyPair NewAuthority() {
    KeyPair authority{.certificate = {.place = "ca.crt"}, .key = {.place = "ca.key"}};
    EXPECT_TRUE(CompleteAuthority(authority, Day(0)).ok());
    return authority;
  }

  void SetUp() override { ASSERT_THAT(CertifyOn(0), StartsWith("Made tls.crt")); }

  // What it says, or its error.
  std::string CertifyOn(int day) {
    const absl::StatusOr<std::string> said = Certify(server_, authority_, wish_, Day(day));
    return said.ok() ? *said : "Error: " + std::string(said.status().message());
  }

  static security::x509::Certificate Parsed(const KeyPair& pair) {
    return *security::x509::ParseCertificate(pair.certificate.text, "");
  }

  KeyPair authority_ = NewAuthority();
  KeyPair server_{.certificate = {.place = "tls.crt"}, .key = {.place = "tls.key"}};
  CertificateWish wish_{.names = {"*.pods.example", "fd00::5"}};
};

TEST_F(CertificatesTest, ACertificateStaysUntilTheLastThirdOfItsTenYears) {
  const KeyPair first = server_;

  EXPECT_EQ(CertifyOn(2400), "");
  EXPECT_EQ(server_.certificate.text, first.certificate.text);
  EXPECT_THAT(CertifyOn(2450), StartsWith("Renewed tls.crt, because it ends on"));

  EXPECT_EQ(security::x509::EndOf(Parsed(server_)), Day(2450 + 3650));
  EXPECT_EQ(server_.key.text, first.key.text);
}

TEST_F(CertificatesTest, ANewNameJoinsTheEarlierOnes) {
  wish_.names = {"messages.example"};

  EXPECT_THAT(CertifyOn(1), HasSubstr("because it lacks the name messages.example"));

  EXPECT_THAT(security::x509::NamesOf(Parsed(server_)),
              ElementsAre("messages.example", "*.pods.example", "fd00::5", "localhost", "127.0.0.1", "::1"));
}

TEST_F(CertificatesTest, ADeletedKeyIsReplacedTogetherWithItsCertificate) {
  server_.key.text = "";

  EXPECT_THAT(CertifyOn(1), HasSubstr("because it is not that of its key"));

  EXPECT_TRUE(security::x509::HasKey(Parsed(server_), *security::x509::ParseKey(server_.key.text, "")));
}

TEST_F(CertificatesTest, NoCertificateOutlastsItsAuthority) {
  EXPECT_THAT(CertifyOn(10'000), StartsWith("Renewed tls.crt, because it expired"));
  EXPECT_EQ(security::x509::EndOf(Parsed(server_)), security::x509::EndOf(Parsed(authority_)));

  EXPECT_THAT(CertifyOn(11'000), HasSubstr("but ca.crt expired on"));
}

TEST_F(CertificatesTest, TheKeyOfTheAuthorityIsNeededOnlyToSign) {
  authority_.key.text = "";
  ASSERT_TRUE(CompleteAuthority(authority_, Day(1)).ok());

  EXPECT_EQ(CertifyOn(1), "");
  EXPECT_THAT(CertifyOn(3000), StartsWith("Warning: "));
  wish_.renew = true;
  EXPECT_EQ(CertifyOn(1),
            "Error: tls.crt must be made, because you asked for that, but ca.key is missing; put it back");
}

TEST_F(CertificatesTest, ACertificateOfAnotherAuthorityIsNotReplaced) {
  const std::string foreign = server_.certificate.text;
  authority_ = NewAuthority();
  wish_.renew = true;

  EXPECT_THAT(CertifyOn(1), HasSubstr("it does not come from ca.crt"));

  EXPECT_EQ(server_.certificate.text, foreign);
}

TEST_F(CertificatesTest, WrongTextsAreNamed) {
  wish_.renew = true;

  authority_.key.text = server_.key.text;
  EXPECT_THAT(CertifyOn(1), HasSubstr("ca.key is not the key of ca.crt"));
  authority_.certificate.text = server_.certificate.text;
  EXPECT_THAT(CertifyOn(1), HasSubstr("ca.crt is no authority"));
  server_.certificate.text = "damaged";
  EXPECT_THAT(CertifyOn(1), StartsWith("Error: 'tls.crt' holds no PEM certificate"));
  server_.key.text = "damaged";
  EXPECT_THAT(CertifyOn(1), StartsWith("Error: 'tls.key' holds no PEM private key"));
}

}  // namespace
}  // namespace fulmar::secure
