#ifndef FULMAR_MIRROR_CHECK_USERS_FILE_H_
#define FULMAR_MIRROR_CHECK_USERS_FILE_H_

#include <cstddef>
#include <string>
#include <vector>

#include "services/mirror/check/account.h"

namespace fulmar::mirror {

struct UsersFile {
  std::string text;  // with the secrets
  size_t users = 0;
  Findings findings;  // also those of the accounts
};

// Writes the accounts as Fulmar's file of users, which every server takes. Where Fulmar cannot give a user the same
// rights, it gives fewer and says so. Of accounts with the same name, the first counts. Consumers may send to
// `reply_topic`.
UsersFile UsersFileOf(std::vector<Account> accounts, const std::string& reply_topic);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_USERS_FILE_H_
