#ifndef FULMAR_MIRROR_FINDING_H_
#define FULMAR_MIRROR_FINDING_H_

#include <set>
#include <string>
#include <utility>

namespace fulmar::mirror {

// One thing in which a move from RocketMQ to Fulmar makes a difference. It never holds a secret.
struct Finding {
  enum class Kind {
    kSetting,   // Fulmar's configuration can remove the difference.
    kDecision,  // Somebody must change RocketMQ or their programs, or accept the difference.
    kNote,      // It is only good to know.
  };
  Kind kind;
  std::string id;                    // by which it is accepted, such as topic:orders:perm
  std::string text;                  // what differs, and what to do
  std::string key = {}, value = {};  // of a setting: what the configuration needs

  auto operator<=>(const Finding&) const = default;
};

// Brokers that agree lead to the same finding, so it is listed once.
using Findings = std::set<Finding>;

inline Finding Decision(std::string id, std::string text) {
  return {Finding::Kind::kDecision, std::move(id), std::move(text)};
}
inline Finding GoodToKnow(std::string id, std::string text) {
  return {Finding::Kind::kNote, std::move(id), std::move(text)};
}

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_FINDING_H_
