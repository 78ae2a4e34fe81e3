#include "services/broker/edge/digest/md5_lanes.h"

#include <gtest/gtest.h>
#include <hwy/targets.h>

#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "services/broker/edge/digest/body_digest.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

// Runs once for each set of instructions that this processor has. BodyDigester::Md5() is OpenSSL's.
class Md5LanesTest : public testing::TestWithParam<int64_t> {
 protected:
  Md5LanesTest() { hwy::SetSupportedTargetsForTest(GetParam()); }
  ~Md5LanesTest() override { hwy::SetSupportedTargetsForTest(0); }

  // Each text has memory of exactly its size, so that a sanitizer sees any read beyond it.
  void ExpectDigestsOfOpenSsl(const std::vector<size_t>& sizes) {
    std::vector<std::vector<char>> texts;
    std::vector<Md5Job> jobs;
    std::vector<NewRecord> records;
    NewRecords maker({});
    for (const size_t size : sizes) {
      for (char& c : texts.emplace_back(size)) c = static_cast<char>(random_.Next());
      jobs.push_back({.text = {texts.back().data(), size}});
      records.push_back(maker.Add({.system = kMd5ToCome, .body = jobs.back().text}, 0));
    }

    if (Md5Lanes() > 0) Md5InLanes(jobs);
    for (NewRecord& record : records) digester_.Add(record);
    digester_.DigestAdded();

    for (size_t i = 0; i < sizes.size(); ++i) {
      const std::string expected = digester_.Md5(jobs[i].text);
      ASSERT_EQ(records[i].md5(), expected) << sizes[i] << " bytes";
      if (Md5Lanes() == 0) continue;
      ASSERT_EQ(std::string(jobs[i].digest.begin(), jobs[i].digest.end()), absl::HexStringToBytes(expected))
          << sizes[i] << " bytes";
    }
  }

  sim::SeededRandom random_{sim::TestSeed()};
  BodyDigester digester_;
};

TEST_P(Md5LanesTest, EveryLengthOfUpToFourBlocksIsPaddedRightly) {
  std::vector<size_t> sizes;
  for (size_t size = 0; size <= 256; ++size) sizes.push_back(size);
  ExpectDigestsOfOpenSsl(sizes);
}

TEST_P(Md5LanesTest, AnyNumberOfEqualOrUnequalTextsIsDigested) {
  for (size_t count = 0; count <= 35; ++count) {
    std::vector<size_t> sizes(count, 1024);
    ExpectDigestsOfOpenSsl(sizes);
    for (size_t& size : sizes) size = random_.Next() % 2000;
    ExpectDigestsOfOpenSsl(sizes);
  }
}

TEST_P(Md5LanesTest, LongTextsMayStandAmongShortOnes) { ExpectDigestsOfOpenSsl({5, 200'000, 64, 0, 190'001, 1000}); }

INSTANTIATE_TEST_SUITE_P(Targets, Md5LanesTest, testing::ValuesIn(hwy::SupportedAndGeneratedTargets()),
                         [](const auto& info) { return std::string(hwy::TargetName(info.param)); });

}  // namespace
}  // namespace fulmar::broker
