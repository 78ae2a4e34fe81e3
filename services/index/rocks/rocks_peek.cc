#include "services/index/rocks/rocks_peek.h"

#include <cstdarg>
#include <memory>

#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/file_system.h"
#include "services/index/rows/keys.h"

namespace fulmar::index {
namespace {

// Even a database that is only read writes a file LOG in some versions of RocksDB.
class SilentLogger final : public rocksdb::Logger {
 public:
  using rocksdb::Logger::Logv;
  void Logv(const char*, va_list) override {}
};

// It also removes the tables that were waiting for their deletion.
class KeptFiles final : public rocksdb::FileSystemWrapper {
 public:
  KeptFiles() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "fulmar.KeptFiles"; }
  rocksdb::IOStatus DeleteFile(const std::string&, const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
    return rocksdb::IOStatus::OK();
  }
};

bool HasRowsOfData(rocksdb::DB& db) {
  const std::unique_ptr<rocksdb::Iterator> row(db.NewIterator({}));
  row->SeekToFirst();
  while (row->Valid() && (row->key() == kAppliedKey || row->key() == kFormatKey)) row->Next();
  return row->Valid();
}

}  // namespace

std::optional<uint32_t> PeekFormatVersion(const std::string& dir) {
  const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(std::make_shared<KeptFiles>());
  rocksdb::Options options;
  options.env = env.get();
  options.info_log = std::make_shared<SilentLogger>();
  options.max_open_files = 32;
  options.level_compaction_dynamic_level_bytes = true;
  rocksdb::DB* opened = nullptr;
  if (!rocksdb::DB::OpenForReadOnly(options, dir, &opened).ok()) return std::nullopt;
  const std::unique_ptr<rocksdb::DB> db(opened);
  std::string stamp;
  if (!db->Get({}, kFormatKey, &stamp).ok() || !HasRowsOfData(*db)) return std::nullopt;
  return FormatVersionInStamp(stamp);
}

}  // namespace fulmar::index
