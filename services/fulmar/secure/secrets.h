#ifndef FULMAR_FULMAR_SECURE_SECRETS_H_
#define FULMAR_FULMAR_SECURE_SECRETS_H_

#include <map>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/statusor.h"

namespace fulmar::secure {

// A Secret of Kubernetes.
struct Secret {
  std::string name;
  std::string type = "Opaque";                   // that it gets if it is created
  std::map<std::string, std::string> data = {};  // Entries with an empty value are not stored.
  nlohmann::json stored = nullptr;               // the object as it was read; null if there is none
};

// The Secrets of the namespace in which this pod runs. Calls block.
class Secrets {
 public:
  // `account` is the folder of the pod's service account.
  static absl::StatusOr<Secrets> OfPod(const std::string& account);

  // A Secret that does not exist has no data.
  absl::StatusOr<Secret> Read(const std::string& name) const;
  // Creates or updates the Secret if its data has changed, and returns whether it has. All else in the object stays.
  // Errors: Aborted (somebody else has written it since it was read).
  absl::StatusOr<bool> Write(const Secret& secret) const;

 private:
  std::string account_;
  std::string path_;
};

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_SECRETS_H_
