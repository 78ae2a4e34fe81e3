#include "services/client/consumer/slots.h"

#include <algorithm>

namespace fulmar::client::internal {
namespace {

// That is enough to open a stream. If no message comes by then, other members have taken them, and the line ends.
constexpr Duration kSlotIsKeptFor(250);

}  // namespace

size_t Slots::RoomFor(const Feed& feed) const {
  const auto ahead = static_cast<size_t>(std::ranges::find(line_, &feed) - line_.begin());
  return slots_ - std::min(slots_, filled_ + ahead);
}

bool Slots::IsInLine(const Feed& feed) const { return std::ranges::find(line_, &feed) != line_.end(); }

bool Slots::Admit(const Feed& feed) {
  if (RoomFor(feed) == 0) {
    if (!IsInLine(feed)) line_.push_back(&feed);
    return false;
  }
  if (std::erase(line_, &feed) > 0) WatchLine();
  return true;
}

void Slots::Count(size_t before, size_t now) {
  filled_ = filled_ - before + now;
  WatchLine();
  if (now < before) loop_.Post(wake_);
}

void Slots::WatchLine() {
  const bool keeps_slot = filled_ < slots_ && !line_.empty();
  if (keeps_slot == end_of_line_.has_value()) return;
  if (!keeps_slot) return loop_.Cancel(*std::exchange(end_of_line_, std::nullopt));
  end_of_line_ = loop_.At(After(kSlotIsKeptFor), [this] {
    end_of_line_.reset();
    line_.clear();
    wake_();
  });
}

}  // namespace fulmar::client::internal
