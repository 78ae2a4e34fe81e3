#include "services/fulmar/process/last_words.h"

#include <cstdio>
#include <cstdlib>
#include <exception>
#include <new>
#include <system_error>

namespace fulmar {
namespace {

// Null if no shortage has ended the process.
const char* ShortageThatWasThrown() {
  try {
    if (std::current_exception() != nullptr) throw;
  } catch (const std::bad_alloc&) {
    return "fulmar: the process gets no more memory: raise its limit (ulimit -v), or lower its caches\n";
  } catch (const std::system_error& error) {
    if (error.code() == std::errc::resource_unavailable_try_again) {
      return "fulmar: the process cannot start a thread: raise its limit of threads (pids.max, TasksMax, ulimit -u) or "
             "of address space (ulimit -v)\n";
    }
  } catch (...) {
    return nullptr;
  }
  return nullptr;
}

}  // namespace

void NameFatalShortages() {
  static const std::terminate_handler usual = std::get_terminate();
  std::set_terminate([] {
    const char* const words = ShortageThatWasThrown();
    if (words == nullptr) return usual();
    (void)std::fputs(words, stderr);
    std::_Exit(1);
  });
}

}  // namespace fulmar
