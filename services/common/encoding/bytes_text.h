#ifndef FULMAR_COMMON_ENCODING_BYTES_TEXT_H_
#define FULMAR_COMMON_ENCODING_BYTES_TEXT_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace fulmar::common {

// A size for people to read, such as "1.5 MiB".
inline std::string BytesText(uint64_t bytes) {
  constexpr std::array kUnits = {"B", "KiB", "MiB", "GiB", "TiB"};
  auto value = static_cast<double>(bytes);
  size_t unit = 0;
  for (; value >= 1024 && unit + 1 < kUnits.size(); ++unit) value /= 1024;
  return unit == 0 ? absl::StrCat(bytes, " B") : absl::StrFormat("%.1f %s", value, kUnits[unit]);
}

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_ENCODING_BYTES_TEXT_H_
