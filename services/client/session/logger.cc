#include "services/client/session/logger.h"

#include <cstdio>
#include <utility>

#include "services/client/base/status_fields.h"

namespace fulmar::client::internal {

void Logger::Write(LogLevel level, std::string text) {
  if (!loop_.IsCurrent()) return loop_.Post([this, level, text = std::move(text)] { Write(level, text); });
  if (options_.on_log) {
    (void)Guarded("on_log", [&] { options_.on_log(level, text); });  // there is nobody else to tell
  } else if (level >= LogLevel::kWarning) {
    std::fprintf(stderr, "fulmar client: %s\n", text.c_str());
  }
}

void Logger::Report(const char* what, const Status& why) {
  if (why.ok() || why.code() == Code::kClosed) return;
  if (!loop_.IsCurrent()) return loop_.Post([this, what, why] { Report(what, why); });
  Instant& quiet_until = quiet_until_[{what, why.code()}];
  if (Now() < quiet_until) return;
  quiet_until = After(std::chrono::seconds(5));
  const bool passes = IsTransient(why) || why.code() == Code::kStale;
  const Status error = Reworded(why, why.code(), what + (": " + why.message()));
  Write(passes ? LogLevel::kWarning : LogLevel::kError, error.message());
  if (!options_.on_error) return;
  const Status told = Guarded("on_error", [&] { options_.on_error(error); });
  if (!told.ok()) Write(LogLevel::kError, told.message());
}

}  // namespace fulmar::client::internal
