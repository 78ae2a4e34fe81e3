#ifndef FULMAR_BROKER_API_ACK_ENTRIES_H_
#define FULMAR_BROKER_API_ACK_ENTRIES_H_

#include <cstddef>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "absl/container/inlined_vector.h"

namespace fulmar::broker {

struct AckEntry {
  std::string_view receipt_handle, message_id;
};

// The entries of an acknowledgement. It copies their texts into one buffer.
class AckEntries {
 public:
  AckEntries() = default;
  AckEntries(std::initializer_list<AckEntry> entries) : AckEntries(std::span(entries.begin(), entries.size())) {}
  explicit AckEntries(std::span<const AckEntry> entries) {
    size_t bytes = 0;
    for (const AckEntry& entry : entries) bytes += entry.receipt_handle.size() + entry.message_id.size();
    texts_.reserve(bytes);
    places_.reserve(entries.size());
    for (const AckEntry& entry : entries) push_back(entry);
  }

  void push_back(const AckEntry& entry) {
    places_.push_back({texts_.size(), entry.receipt_handle.size(), entry.message_id.size()});
    texts_.append(entry.receipt_handle).append(entry.message_id);
  }

  size_t size() const { return places_.size(); }
  bool empty() const { return places_.empty(); }
  size_t text_bytes() const { return texts_.size(); }
  // The views are valid until this is changed or moved.
  AckEntry at(size_t index) const {
    const Place& place = places_.at(index);
    const char* const handle = texts_.data() + place.begin;
    return {{handle, place.handle_bytes}, {handle + place.handle_bytes, place.id_bytes}};
  }

 private:
  struct Place {
    size_t begin, handle_bytes, id_bytes;
  };
  std::string texts_;
  absl::InlinedVector<Place, 1> places_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_ACK_ENTRIES_H_
