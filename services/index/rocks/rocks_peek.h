#ifndef FULMAR_INDEX_ROCKS_PEEK_H_
#define FULMAR_INDEX_ROCKS_PEEK_H_

#include <cstdint>
#include <optional>
#include <string>

namespace fulmar::index {

// Returns the format version of the entries that the index in `dir` has applied durably. It changes no file, and
// another process may have the index open. Blocking.
// Nothing: the index is missing, cannot be read, or has only applied entries without data, as a new log has them.
std::optional<uint32_t> PeekFormatVersion(const std::string& dir);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_ROCKS_PEEK_H_
