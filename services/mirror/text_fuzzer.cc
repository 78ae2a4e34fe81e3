// What other servers say and what files hold never crashes the mirror, and what it has read it can write.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "services/common/base/status.h"
#include "services/mirror/checkpoint.h"
#include "services/mirror/differences.h"
#include "services/mirror/plan.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace mirror = fulmar::mirror;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto origin = mirror::Origin::Parse(text)) FULMAR_CHECK(mirror::Origin::Parse(origin->ToText()) == origin);
  if (const auto read = mirror::Checkpoint::Parse(text); read.ok())
    FULMAR_CHECK(mirror::Checkpoint::Parse(read->ToText()).ok());
  if (const auto contents = mirror::BrokerContents::Parse("a", {text, text, text}); contents.ok())
    mirror::DifferencesOf(mirror::MakePlan({{"a", *contents}}, {}, {}), {}, {});
  return 0;
}
