#ifndef FULMAR_INDEX_STORE_COPY_H_
#define FULMAR_INDEX_STORE_COPY_H_

#include <memory>

#include "services/index/store/kv_store.h"
#include "services/log/api/store_copy.h"

// A whole index on its way from one replica to another, row by row: what RocksDB's files look like is each replica's own affair.
namespace fulmar::index {

// The store as it is now.
std::unique_ptr<log::StoreReader> ReadWholeStore(const KvStore& kv);
// Takes an index of any format that this program knows. Borrows `kv`, which was cleared (ClearStore).
std::unique_ptr<log::StoreWriter> WriteWholeStore(KvStore& kv);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_STORE_COPY_H_
