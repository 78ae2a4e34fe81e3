#ifndef FULMAR_TOOLS_FULMARCTL_DOCTOR_FINDING_H_
#define FULMAR_TOOLS_FULMARCTL_DOCTOR_FINDING_H_

#include <string>

namespace fulmar::ctl::doctor {

enum class Verdict { kGood, kDoubtful, kBad };

// One line of `fulmarctl doctor`.
struct Finding {
  Verdict verdict;
  std::string what;
  std::string advice = {};  // what to do about it
};

}  // namespace fulmar::ctl::doctor

#endif  // FULMAR_TOOLS_FULMARCTL_DOCTOR_FINDING_H_
