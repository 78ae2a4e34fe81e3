#ifndef FULMAR_FULMAR_PROCESS_LAST_WORDS_H_
#define FULMAR_FULMAR_PROCESS_LAST_WORDS_H_

namespace fulmar {

// From now on, a process that cannot start a thread or allocate memory says so in one sentence on stderr, and exits
// with 1. The libraries report both by exceptions that nobody catches, which would look like a crash.
void NameFatalShortages();

}  // namespace fulmar

#endif  // FULMAR_FULMAR_PROCESS_LAST_WORDS_H_
