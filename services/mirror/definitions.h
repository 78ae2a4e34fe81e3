#ifndef FULMAR_MIRROR_DEFINITIONS_H_
#define FULMAR_MIRROR_DEFINITIONS_H_

#include <string>
#include <string_view>

#include "services/mirror/finding.h"
#include "services/mirror/plan.h"

namespace fulmar::mirror {

struct Definitions {
  std::string file;   // for `fulmarctl apply`
  Findings findings;  // what the file cannot say
};

// The topics and groups of the plan, with the settings that the mirror would give them.
Definitions DefinitionsOf(const Plan& plan);

// Returns the text in quotes, as YAML reads it. Bytes that are not UTF-8 are replaced.
std::string InQuotes(std::string_view text);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_DEFINITIONS_H_
