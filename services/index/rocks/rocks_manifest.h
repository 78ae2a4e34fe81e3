#ifndef FULMAR_INDEX_ROCKS_ROCKS_MANIFEST_H_
#define FULMAR_INDEX_ROCKS_ROCKS_MANIFEST_H_

#include <string>

#include "absl/status/status.h"
#include "rocksdb/env.h"

namespace fulmar::index {

// RocksDB 9.10 never returns from opening a store if damage has given a record of its manifest the type of a recycled
// log. So this looks at the types first, and leaves every other fault to RocksDB, also a file that cannot be read.
// Errors: DataLoss.
absl::Status CheckTypesInManifest(rocksdb::Env& env, const std::string& dir);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_ROCKS_ROCKS_MANIFEST_H_
