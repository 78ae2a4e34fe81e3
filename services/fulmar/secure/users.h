#ifndef FULMAR_FULMAR_SECURE_USERS_H_
#define FULMAR_FULMAR_SECURE_USERS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace fulmar::secure {

inline constexpr char kAdmin[] = "admin";
inline constexpr char kApplication[] = "app";

// The file of users, and the copies of the two secrets that are handed out. An empty text is a missing one.
// The file owns the secrets, so callers store it first. Then a later run can make the rest from it.
struct Users {
  std::string file;
  std::string place;  // of the file, for messages
  std::map<std::string, std::string> secrets = {{kAdmin, ""}, {kApplication, ""}};
};

// Makes what is missing, and changes nothing else. A new file gets the secrets that exist. A secret stays missing if
// the operator has removed its user. Returns sentences for the operator. Errors: InvalidArgument (the file is wrong).
absl::StatusOr<std::vector<std::string>> CompleteUsers(Users& users);

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_USERS_H_
