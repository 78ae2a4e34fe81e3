#include "services/common/base/error_fields.h"

#include <gtest/gtest.h>

#include "services/common/base/client_roles.h"
#include "services/common/base/errors.h"
#include "services/common/base/released_errors.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"

namespace fulmar {
namespace {

TEST(ErrorFieldsTest, EveryNamedReasonCrossesTheWireWithItsNumber) {
  for (const auto& [reason, name] : kReasonNames) {
    EXPECT_EQ(EncodeErrorFields({reason, 0}), name);
    EXPECT_EQ(DecodeErrorFields(name), (ErrorFields{reason, 0}));
    EXPECT_EQ(DecodeErrorFields(EncodeErrorFields({reason, UINT64_MAX})), (ErrorFields{reason, UINT64_MAX}));
  }
  EXPECT_EQ(EncodeErrorFields({}), "");
}

TEST(ErrorFieldsTest, WhatALaterVersionAddsIsIgnored) {
  EXPECT_EQ(DecodeErrorFields("unheard_of=3"), ErrorFields());
  EXPECT_EQ(DecodeErrorFields("over_quota=3,more"), (ErrorFields{Reason::kOverQuota, 3}));
  EXPECT_EQ(DecodeErrorFields("over_quota="), (ErrorFields{Reason::kOverQuota, 0}));
  EXPECT_EQ(DecodeErrorFields("="), ErrorFields());
}

TEST(ErrorFieldsTest, AStatusKeepsItsCodeAndItsFieldsWhenItIsAnnotated) {
  const absl::Status status = Annotate(WithReason(errors::PreconditionFailed("no"), Reason::kOtherEpoch, 7), "batch 1");

  EXPECT_EQ(FieldsOf(status), (ErrorFields{Reason::kOtherEpoch, 7}));
  EXPECT_EQ(V2CodeOf(status), 42800);
  EXPECT_EQ(FieldsOf(errors::PreconditionFailed("no")), ErrorFields());
  EXPECT_TRUE(WithReason(absl::OkStatus(), Reason::kOtherEpoch).ok());
}

TEST(ReleasedErrorsTest, TheTextCountsOnlyIfNoFieldsHaveCome) {
  const std::string_view text = "topic 'a' is over its quota of 1 messages a second; try again in 250 ms";

  EXPECT_EQ(released::FieldsOfAnswer("", text), (ErrorFields{Reason::kOverQuota, 250}));
  EXPECT_EQ(released::FieldsOfAnswer("over_quota=9", text), (ErrorFields{Reason::kOverQuota, 9}));
  EXPECT_EQ(released::FieldsOfAnswer("unheard_of", text), ErrorFields());
}

// These are the sentences of released servers.
TEST(ReleasedErrorsTest, TheirTextsBecomeFields) {
  const auto said = std::to_array<std::pair<std::string_view, ErrorFields>>({
      {"batch 0: repeat this send to topic 't' with epoch 11400714819323198485",
       {Reason::kOtherEpoch, 11400714819323198485U}},
      {"the members of group 'g' already have 32 different filters in topic 't'", {Reason::kTooManyFilters}},
      {"topic 't' is not on shard 'a', but on 'b'", {Reason::kTopicOnOtherShards}},
      {"transaction 'x' is not of shard 'a'", {Reason::kTransactionOfOtherShard}},
      {"offset service: topic 't': shard 'a' is being drained", {Reason::kShardIsDrained}},
      {"acknowledged entries are lost: this replica has committed entries up to 9", {Reason::kLogContradicted}},
      {"node 1 knows that this log reached 9, but it ends at 3: durable entries are gone", {Reason::kLogSetBack}},
      {"the disk of shard 'a' has less than 9 bytes free (broker.disk.refuse_bytes)", {Reason::kDiskBelowLimit}},
      {"topic 't' does not exist", {}},
  });
  for (const auto& [text, fields] : said) EXPECT_EQ(released::FieldsInText(text), fields) << text;
}

TEST(ClientRolesTest, OnlyTheLastPartOfAnIdIsItsRole) {
  EXPECT_EQ(RoleOfClient("vault@7@fulmar-archive"), ClientRole::kArchive);
  EXPECT_EQ(RoleOfClient("vault@7@archive-stalled"), ClientRole::kStalledArchive);
  EXPECT_EQ(RoleOfClient("fulmar-archive"), ClientRole::kApplication);
  EXPECT_EQ(RoleOfClient("vault@fulmar-archive@7"), ClientRole::kApplication);
}

}  // namespace
}  // namespace fulmar
