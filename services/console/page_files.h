#ifndef FULMAR_CONSOLE_PAGE_FILES_H_
#define FULMAR_CONSOLE_PAGE_FILES_H_

#include <string_view>

namespace fulmar::console {

// What tools/build-console has made, each packed with gzip. All are empty if it did not run before this program was
// built.
struct PageFiles {
  std::string_view html, script, style, icon, licenses;
};
PageFiles EmbeddedPageFiles();

}  // namespace fulmar::console

#endif  // FULMAR_CONSOLE_PAGE_FILES_H_
