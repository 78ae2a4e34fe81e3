#ifndef FULMAR_BROKER_FILTER_FILTER_H_
#define FULMAR_BROKER_FILTER_FILTER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/state/message_record.h"

namespace fulmar::broker {

class SqlFilter;

// kClassicTag: tags as classic clients read them. A tag may hold any character, and "*" among others is a tag.
enum class FilterKind : uint8_t { kTag, kSql, kClassicTag };

// What a consumer asks for. Cheap to copy.
//   Tags: "*" or empty takes all; "a || b" takes these tags; empty parts are ignored, spaces trimmed.
//   SQL:  a condition on the properties and TAGS (docs/sql-filters.md); takes what it is TRUE for, not what it cannot tell.
class Filter {
 public:
  Filter() = default;  // takes all
  // Errors: IllegalFilterExpression (says where).
  static absl::StatusOr<Filter> Parse(FilterKind kind, std::string_view expression);
  bool takes_all() const { return tags_.empty() && sql_ == nullptr; }
  // Cheap first test on the index entry; false is certain, true must be confirmed by Matches().
  bool MayMatch(uint32_t tag_hash) const;
  bool Matches(const MessageView& message) const;
  // What Matches() can take for a message with so many bytes of properties, in about a microsecond each. 0 for most.
  int32_t CostOf(size_t property_bytes) const;
  // Returns a filter that takes at least what this one takes and `other` does not. Nullopt: there is no such message.
  std::optional<Filter> Beyond(const Filter& other) const;
  friend bool operator==(const Filter& a, const Filter& b);
  // "*", "a || b", or the SQL expression: for people, and for Parse().
  std::string ToString() const;
  FilterKind kind() const { return sql_ == nullptr ? FilterKind::kTag : FilterKind::kSql; }

 private:
  std::vector<std::string> tags_;      // sorted
  std::vector<uint32_t> tag_hashes_;   // sorted
  std::shared_ptr<const SqlFilter> sql_;  // then there are no tags
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_FILTER_FILTER_H_
