#ifndef FULMAR_ARCHIVE_TROUBLE_H_
#define FULMAR_ARCHIVE_TROUBLE_H_

#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace fulmar::archive {

// What keeps one part of the archive from making progress.
struct Trouble {
  absl::Status why;      // the latest error; ok: none
  absl::Duration since;  // the first one, on the steady clock

  void Set(absl::Status status, absl::Duration now) {
    if (why.ok()) since = now;
    why = std::move(status);
  }
  // Whether it lasts until somebody changes a setting, a right or a name.
  bool needs_operator() const {
    return absl::IsInvalidArgument(why) || absl::IsPermissionDenied(why) || absl::IsUnauthenticated(why) ||
           absl::IsNotFound(why) || absl::IsFailedPrecondition(why);
  }
};

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_TROUBLE_H_
