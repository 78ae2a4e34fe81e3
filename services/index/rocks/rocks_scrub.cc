#include "services/index/rocks/rocks_scrub.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "rocksdb/sst_file_reader.h"
#include "rocksdb/table.h"
#include "services/index/rocks/rocks_options.h"

namespace fulmar::index {
namespace {

constexpr double kScrubbedBytesPerSecond = 16 << 20;

std::vector<rocksdb::LiveFileMetaData> LiveTables(rocksdb::DB& db) {
  std::vector<rocksdb::LiveFileMetaData> tables;
  db.GetLiveFilesMetaData(&tables);
  return tables;
}

// It has a reader of its own, because the database's has some blocks in memory, and does not read the footer again.
rocksdb::Status VerifyTable(rocksdb::Env* env, const std::string& path) {
  rocksdb::BlockBasedTableOptions table;
  table.no_block_cache = true;
  rocksdb::Options options;
  options.env = env;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  rocksdb::SstFileReader reader(options);
  const rocksdb::Status opened = reader.Open(path);
  return opened.ok() ? reader.VerifyChecksum() : opened;
}

}  // namespace

absl::StatusOr<absl::Duration> RocksScrub::Step(rocksdb::DB& db) {
  if (left_.empty()) left_ = LiveTables(db);
  if (left_.empty()) return interval_;
  const rocksdb::LiveFileMetaData table = left_.back();
  left_.pop_back();
  const std::string path = table.db_path + table.name;
  const rocksdb::Status verified = VerifyTable(db.GetEnv(), path);
  // A compaction may have deleted it meanwhile.
  if (!verified.ok() && std::ranges::contains(LiveTables(db), table.name, &rocksdb::LiveFileMetaData::name))
    return FromRocks(verified, absl::StrCat("index: check ", path));
  return left_.empty() ? interval_ : absl::Seconds(static_cast<double>(table.size) / kScrubbedBytesPerSecond);
}

}  // namespace fulmar::index
