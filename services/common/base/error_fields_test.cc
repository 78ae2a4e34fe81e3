#include "services/common/base/error_fields.h"

#include <gtest/gtest.h>

#include "services/common/base/client_roles.h"
#include "services/common/base/errors.h"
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

TEST(ClientRolesTest, OnlyTheLastPartOfAnIdIsItsRole) {
  EXPECT_EQ(RoleOfClient("vault@7@fulmar-archive"), ClientRole::kArchive);
  EXPECT_EQ(RoleOfClient("vault@7@archive-stalled"), ClientRole::kStalledArchive);
  EXPECT_EQ(RoleOfClient("fulmar-archive"), ClientRole::kApplication);
  EXPECT_EQ(RoleOfClient("vault@fulmar-archive@7"), ClientRole::kApplication);
}

}  // namespace
}  // namespace fulmar
