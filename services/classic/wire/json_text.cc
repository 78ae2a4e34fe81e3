#include "services/classic/wire/json_text.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

#include "nlohmann/json.hpp"

namespace fulmar::classic {
namespace {

constexpr auto kIsPlainInJson = [] {
  std::array<bool, 256> table = {};
  for (size_t c = 0x20; c < 0x7f; ++c) table[c] = c != '"' && c != '\\';
  return table;
}();

}  // namespace

void AppendJsonText(std::string& out, std::string_view text) {
  const bool is_plain =
      std::all_of(text.begin(), text.end(), [](char c) { return kIsPlainInJson[static_cast<uint8_t>(c)]; });
  if (is_plain) {
    out.push_back('"');
    out.append(text);
    out.push_back('"');
  } else {
    out.append(nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  }
}

}  // namespace fulmar::classic
