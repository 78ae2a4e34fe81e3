#ifndef FULMAR_INDEX_FIRST_FORMAT_H_
#define FULMAR_INDEX_FIRST_FORMAT_H_

#include "absl/status/status.h"
#include "services/index/kv_store.h"

namespace fulmar::index {

// Turns an index into one of format 1, so that an older version can open it without reading the whole log.
// Blocking; nobody else may use the store. After a crash or an error, the index still works and has its former format.
// Errors: DataLoss (a damaged row), and those of KvStore::Flush().
absl::Status ConvertToFirstFormat(KvStore& kv);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_FIRST_FORMAT_H_
