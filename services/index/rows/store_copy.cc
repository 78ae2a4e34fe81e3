#include "services/index/rows/store_copy.h"

#include <string>
#include <string_view>
#include <utility>

#include "services/common/base/status.h"
#include "services/index/store/codec.h"
#include "services/index/rows/keys.h"

namespace fulmar::index {
namespace {

class Reader final : public log::StoreReader {
 public:
  explicit Reader(const KvStore& kv) : rows_(kv.Scan("", "\xff")) {}

  absl::StatusOr<Rows> Next(size_t bytes) override {
    Rows out;
    ByteWriter write(out.bytes);
    for (; rows_->Valid() && out.bytes.size() < bytes; rows_->Next()) {
      write.String(rows_->key());
      write.String(rows_->value());
    }
    out.last = !rows_->Valid();
    FULMAR_RETURN_IF_ERROR(rows_->status());
    return out;
  }

 private:
  const std::unique_ptr<KvStore::Iterator> rows_;
};

class Writer final : public log::StoreWriter {
 public:
  explicit Writer(KvStore& kv) : import_(kv.BeginImport()) {}

  absl::Status Add(std::string_view rows) override {
    ByteReader read(rows);
    while (read.ok() && !read.rest().empty()) {
      const std::string_view key = read.String(), value = read.String();
      if (!read.ok()) break;
      if (key == kFormatKey && DecodeIndexFormat(value) == 0) return absl::FailedPreconditionError("the other replica's index has another format");
      FULMAR_RETURN_IF_ERROR(import_->Add(key, value));
    }
    return read.Finish("rows of an index");
  }
  absl::Status Finish() override { return import_->Finish(); }

 private:
  const std::unique_ptr<KvStore::Import> import_;
};

}  // namespace

std::unique_ptr<log::StoreReader> ReadWholeStore(const KvStore& kv) { return std::make_unique<Reader>(kv); }

std::unique_ptr<log::StoreWriter> WriteWholeStore(KvStore& kv) { return std::make_unique<Writer>(kv); }

}  // namespace fulmar::index
