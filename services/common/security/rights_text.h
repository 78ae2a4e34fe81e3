#ifndef FULMAR_COMMON_SECURITY_RIGHTS_TEXT_H_
#define FULMAR_COMMON_SECURITY_RIGHTS_TEXT_H_

#include <string>
#include <vector>

#include "services/common/security/acl.h"

namespace fulmar::security {

// The rights beside `pub`, `sub` and `groups`, as words for lists: "view", "manage-groups:billing*". An administrator
// always has `create`, so that is not said.
inline std::vector<std::string> OtherRights(const Rights& rights) {
  std::vector<std::string> words;
  if (rights.view) words.emplace_back("view");
  if (rights.admin) words.emplace_back("admin");
  if (rights.service) words.emplace_back("service");
  if (rights.create && !rights.admin) words.emplace_back("create");
  for (const std::string& pattern : rights.manage.topics) words.push_back("manage-topics:" + pattern);
  for (const std::string& pattern : rights.manage.groups) words.push_back("manage-groups:" + pattern);
  return words;
}

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_RIGHTS_TEXT_H_
