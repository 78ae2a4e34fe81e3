#ifndef FULMAR_TOOLS_FULMARCTL_BACKLOGS_H_
#define FULMAR_TOOLS_FULMARCTL_BACKLOGS_H_

#include <string>
#include <vector>

#include "tools/fulmarctl/insight_commands.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

bool DropsOldMessages(const admin::v1::Capacity& room);
// Whether the topic has a limit of its own, which also removes messages that a group waits for.
bool HasHardLimits(const admin::v1::Retention& retention);

// What groups have not consumed, counted before a command that takes it from them. A cluster that answers slowly is not
// waited for, because such a command may be the remedy.
class Backlogs {
 public:
  static Backlogs OfTopic(Session& session, const std::string& topic);
  // An empty `topic` stands for all.
  static Backlogs OfGroup(Session& session, const std::string& group, const std::string& topic = "");

  // These write to standard error, and nothing if there was no backlog.
  void WarnOfDeletion() const;
  void WarnOfReplacement() const;
  void WarnOfFilters() const;
  // These warn only if what has changed since the count can cost messages or their order.
  void WarnOfChange(const admin::v1::Topic& now) const;
  void WarnOfChange(const admin::v1::Group& now) const;

 private:
  void Warn(const std::string& fate) const;

  std::vector<admin::v1::Reading> readings_;
  admin::v1::Topic topic_;
  admin::v1::Group group_;
  int64_t without_reader_ = 0, held_ = 0;  // These are in no lag.
  int other_teams_groups_ = 0;
  bool is_whole_ = false;
};

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_BACKLOGS_H_
