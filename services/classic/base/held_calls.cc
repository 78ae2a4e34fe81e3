#include "services/classic/base/held_calls.h"

#include <utility>

namespace fulmar::classic {

void HeldCalls::Try(Session& session, Attempt attempt) {
  if (const auto found = lines_.find(&session); found != lines_.end()) {
    if (const std::shared_ptr<Line> line = found->second.lock()) line->push_back(std::move(attempt));
    return;
  }
  if (attempt() || session.has_ended()) return;
  const auto line = std::make_shared<Line>();
  line->push_back(std::move(attempt));
  session.Keep(line);
  lines_[&session] = line;
  TryLater(session);
}

void HeldCalls::TryLater(Session& session) {
  constexpr absl::Duration kPause = absl::Milliseconds(50);
  session.loop().After(kPause, [this, session = session.shared_from_this()] {
    if (const std::shared_ptr<Line> line = lines_.at(session.get()).lock()) {
      while (!line->empty() && line->front()()) line->pop_front();
      if (!line->empty()) return TryLater(*session);
      session->Drop(line);
    }
    lines_.erase(session.get());
  });
}

}  // namespace fulmar::classic
