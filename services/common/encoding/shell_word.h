#ifndef FULMAR_COMMON_ENCODING_SHELL_WORD_H_
#define FULMAR_COMMON_ENCODING_SHELL_WORD_H_

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace fulmar::common {

// Returns the text as one word of a command that people paste into a shell. Plain words get no quotes.
inline std::string ShellWord(std::string_view text) {
  const auto is_plain = [](char one) {
    return absl::ascii_isalnum(static_cast<unsigned char>(one)) || std::string_view("_-.:/@%").contains(one);
  };
  if (std::ranges::all_of(text, is_plain)) return std::string(text);
  return absl::StrCat("'", absl::StrReplaceAll(text, {{"'", R"('\'')"}}), "'");
}

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_ENCODING_SHELL_WORD_H_
