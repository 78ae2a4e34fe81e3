#ifndef FULMAR_ARCHIVE_DEAD_LETTER_H_
#define FULMAR_ARCHIVE_DEAD_LETTER_H_

#include <string_view>

#include "services/archive/place.h"

namespace fulmar::archive {

// The dead letter of a message that the database has rejected. It stays within the limits of a send, also if the
// message came by the classic protocol, which has wider ones. docs/archive.md lists its properties.
pb::Message DeadLetterOf(const pb::Message& message, std::string_view why);

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_DEAD_LETTER_H_
