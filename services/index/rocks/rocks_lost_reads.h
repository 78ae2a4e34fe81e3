#ifndef FULMAR_INDEX_ROCKS_ROCKS_LOST_READS_H_
#define FULMAR_INDEX_ROCKS_ROCKS_LOST_READS_H_

#include <cstdint>

#include "rocksdb/options.h"

// Before version 8.7, an iterator of RocksDB forgets an error that it meets when it moves on to the next table of a
// level (MergingIterator::SkipNextDeleted). It then goes on without the rest of that level, and its status is OK.
//
// No listener hears of a wrong checksum, but the statistics tell. Each block that an iterator misses in the cache is
// added to the cache before the call returns, unless it could not be read, and a table that cannot be opened has a
// counter of its own. That holds for iterators that fill the cache, and for files that are not mapped into memory.
namespace fulmar::index {

// Does nothing in versions that report all errors.
void CountFailedReads(rocksdb::Options& rocks);

// Changes during a call of an iterator if a read has failed in it. Each thread has its own count.
int64_t FailedReadsOfThisThread();

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_ROCKS_ROCKS_LOST_READS_H_
