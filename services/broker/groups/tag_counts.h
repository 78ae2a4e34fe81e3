#ifndef FULMAR_BROKER_GROUPS_TAG_COUNTS_H_
#define FULMAR_BROKER_GROUPS_TAG_COUNTS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "services/broker/filter/filter.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {

// Counts messages by the hash of their tag. The tags beyond the first few share one count, which any filter may take.
// Pure data.
class TagCounts {
 public:
  void Add(uint32_t tag_hash) {
    const auto known = std::ranges::find(tags_, tag_hash, &Tag::hash);
    if (known != tags_.end()) {
      ++known->messages;
    } else if (tags_.size() < kMostTags) {
      tags_.push_back({.hash = tag_hash, .messages = 1});
    } else {
      ++others_;
    }
  }

  void Remove(uint32_t tag_hash) {
    const auto known = std::ranges::find(tags_, tag_hash, &Tag::hash);
    if (known == tags_.end()) {
      others_ -= std::min<uint64_t>(others_, 1);
    } else if (--known->messages == 0) {
      tags_.erase(known);
    }
  }

  // Returns how many messages these filters take at most, and removes those that one of them takes for certain.
  uint64_t TakeOut(std::span<const Filter> filters) {
    uint64_t messages = filters.empty() ? 0 : others_;
    std::erase_if(tags_, [&](const Tag& tag) {
      const auto may_take = [&tag](const Filter& filter) { return filter.MayMatch(tag.hash); };
      const auto takes = [&](const Filter& filter) { return filter.kind() != FilterKind::kSql && may_take(filter); };
      if (std::ranges::any_of(filters, may_take)) messages += tag.messages;
      return std::ranges::any_of(filters, takes);
    });
    return messages;
  }

  // others varint | count varint, per tag: hash u32, messages varint
  void Write(index::ByteWriter& writer) const {
    writer.Varints(others_, tags_.size());
    for (const Tag& tag : tags_) {
      writer.U32(tag.hash);
      writer.Varint(tag.messages);
    }
  }

  static TagCounts Read(index::ByteReader& reader) {
    TagCounts counts;
    counts.others_ = reader.Varint();
    counts.tags_.resize(reader.Count(5));
    for (Tag& tag : counts.tags_) {
      tag.hash = reader.U32();
      tag.messages = reader.Varint();
    }
    return counts;
  }

 private:
  static constexpr size_t kMostTags = 16;

  struct Tag {
    uint32_t hash = 0;
    uint64_t messages = 0;
  };

  std::vector<Tag> tags_;
  uint64_t others_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_TAG_COUNTS_H_
