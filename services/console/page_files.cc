#include "services/console/page_files.h"

#ifdef FULMAR_PAGE_DIR

// Defines the function `name`, which returns the bytes of `file`.
#define FULMAR_EMBED(name, file)                                                                              \
  asm(".pushsection .rodata\n"                                                                                \
      "fulmar_" #name "_begin: .incbin \"" FULMAR_PAGE_DIR "/" file                                           \
      "\"\n"                                                                                                  \
      "fulmar_" #name "_end: .popsection");                                                                   \
  extern "C" __attribute__((visibility("hidden"))) const char fulmar_##name##_begin[], fulmar_##name##_end[]; \
  static std::string_view name() { return {+fulmar_##name##_begin, +fulmar_##name##_end}; }

#else

#define FULMAR_EMBED(name, file) \
  static std::string_view name() { return {}; }

#endif

namespace fulmar::console {

FULMAR_EMBED(Html, "index.html.gz")
FULMAR_EMBED(Script, "console.js.gz")
FULMAR_EMBED(Style, "console.css.gz")
FULMAR_EMBED(Icon, "icon.svg.gz")
FULMAR_EMBED(Licenses, "licenses.txt.gz")

PageFiles EmbeddedPageFiles() { return {Html(), Script(), Style(), Icon(), Licenses()}; }

}  // namespace fulmar::console
