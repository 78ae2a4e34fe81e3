#ifndef FULMAR_CLASSIC_FIELDS_H_
#define FULMAR_CLASSIC_FIELDS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace fulmar::classic {

// The header fields of a request or answer ("extFields"). Every value is text, numbers too. There are about fifteen, so
// finding one is a walk.
class Fields {
 public:
  using Field = std::pair<std::string, std::string>;

  // A client that sends a field twice means the last one.
  void Add(std::string_view name, std::string value) { fields_.emplace_back(name, std::move(value)); }
  void Add(std::string_view name, int64_t value);
  void AddCopy(std::string_view name, std::string_view value) { fields_.emplace_back(name, value); }
  void Reserve(size_t fields) { fields_.reserve(fields); }

  bool Has(std::string_view name) const { return Find(name) != nullptr; }
  // Empty: absent.
  std::string_view Text(std::string_view name) const;
  // True only for "true", in any case.
  bool Flag(std::string_view name) const;
  // Errors: InvalidArgument names the field and what it holds.
  absl::StatusOr<int64_t> Number(std::string_view name) const;
  absl::StatusOr<int64_t> NumberOr(std::string_view name, int64_t absent) const;
  // For numbers of 32 bits.
  absl::StatusOr<int32_t> Int(std::string_view name) const;
  absl::StatusOr<std::string> Required(std::string_view name) const;

  const std::vector<Field>& all() const { return fields_; }
  size_t size() const { return fields_.size(); }

 private:
  const std::string* Find(std::string_view name) const;

  std::vector<Field> fields_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_FIELDS_H_
