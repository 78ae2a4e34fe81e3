#include "services/broker/groups/group_survey.h"

#include <iterator>
#include <memory>

#include "services/broker/api/group_calls.h"
#include "services/broker/api/inspector.h"
#include "services/broker/base/slices.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kSurveyCountsMs = 3000;

void AddToSurvey(const Group& group, bool has_place, GroupSurvey::Result& result) {
  const index::GroupDefinition& definition = group.definition;
  if (group.deleting || definition.mode != index::ConsumeMode::kClustering) return;
  if (IsRedriveGroup(definition.name) || definition.name == kToolsGroup) return;
  if (has_place) {
    if (result.readers.size() == GroupSurvey::kMostNamed) result.has_more_readers = true;
    if (!result.has_more_readers) result.readers.push_back(definition.name);
    return;
  }
  result.newcomers.emplace(index::StartOfSubscription(definition), definition.name);
  if (result.newcomers.size() <= GroupSurvey::kMostNamed) return;
  result.newcomers.erase(std::prev(result.newcomers.end()));
  result.has_more_newcomers = true;
}

}  // namespace

const GroupSurvey::Result& GroupSurvey::Get() {
  if (walks_ || is_current()) return result_;
  walks_ = true;
  is_long_ = false;
  next_ = {};
  groups_added_ = context_.state.groups_added();
  const auto visit = [this](const std::string& name, const std::unique_ptr<Group>& group) {
    AddToSurvey(*group, consumers_.HasPlace(name) || context_.state.subscriptions().HasLive(group->definition), next_);
  };
  const auto end = [this] {
    walks_ = false;
    result_ = std::move(next_);
    current_until_ms_ = context_.NowMs() + kSurveyCountsMs;
    if (is_long_) ended_();
  };
  Slices::Walk(context_, life_.watch(), common::Work::kGroups, context_.state.groups(), visit, end);
  is_long_ = walks_;
  return result_;
}

bool GroupSurvey::is_current() const {
  return !walks_ && context_.NowMs() < current_until_ms_ && groups_added_ == context_.state.groups_added();
}

void GroupSurvey::Doubt() {
  if (!is_long_) current_until_ms_ = INT64_MIN;
}

void GroupSurvey::Stop() {
  life_.Renew();
  walks_ = false;
  result_ = {};
  current_until_ms_ = INT64_MIN;
}

}  // namespace fulmar::broker
