#include "services/fulmar/nodes/drains_file.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"

namespace fulmar {

// Each shard has a line: "shard-1 drained 1798519200000000", or "in-use".
index::Drains ReadDrainsFile(common::Files& files, const std::string& data) {
  const std::string text = common::ReadWholeFile(files, DrainedShardsPath(data)).value_or("");
  index::Drains drains;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    uint64_t version = 0;
    if (words.size() == 3 && (words[1] == "drained" || words[1] == "in-use") && absl::SimpleAtoi(words[2], &version))
      drains[words[0]] = {words[1] == "drained", version};
  }
  return drains;
}

}  // namespace fulmar
