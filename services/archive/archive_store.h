#ifndef FULMAR_ARCHIVE_ARCHIVE_STORE_H_
#define FULMAR_ARCHIVE_ARCHIVE_STORE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "services/archive/database.h"
#include "services/archive/place.h"
#include "services/archive/row_order.h"

namespace fulmar::archive {

struct Rejected {
  size_t piece = 0, message = 0;
  std::string why;  // in the database's words
};

struct SourceRow {
  QueueName queue;
  Place place;
  int64_t rows = 0, rejected = 0, missed = 0;
  std::string updated;
};

// The rows of these sources with offsets from `first` to `last`.
struct RowRange {
  std::vector<int64_t> sources;
  int64_t first = 0, last = 0;
};

// The archive's tables in PostgreSQL. Messages and the place after them are written in one transaction, so each message
// is there once, whoever dies when. Errors:  those of Database. After any of them, open a new store and ask for the
// places again. Threads: one at a time. Every call waits for the database.
class ArchiveStore {
 public:
  struct Options {
    std::string database, table, group;
    absl::Duration timeout;
    const std::atomic<bool>* stop;
    std::string filter = "*";  // tags or SQL
    bool only_reads = false;   // as in Database::Options
  };
  static absl::StatusOr<std::unique_ptr<ArchiveStore>> Connect(Options options);

  // Creates or migrates the tables.
  absl::Status Prepare();
  // Needed before writing. Errors: AlreadyExists (another archive of this group is at work).
  absl::Status TakeGroup();
  // After TakeGroup(): stores the filter, and warns if another one has passed over messages.
  absl::Status NoteFilter();
  // The database gives the group to another archive unless this or Write() is called within the timeout.
  absl::Status KeepGroup();

  // The sources of this group, the newest first: all, or those of one queue.
  absl::StatusOr<std::vector<SourceRow>> Sources(const std::optional<QueueName>& queue);
  absl::StatusOr<std::set<Mark>> Marks(const RowRange& range);
  // Begins a history at `place`, and returns that with its number.
  absl::StatusOr<Place> AddSource(const QueueName& queue, Place place);
  // All or nothing. Returns the rows that the database rejects, and then nothing was written.
  absl::StatusOr<std::vector<Rejected>> Write(const std::vector<Piece>& pieces);

  using Selection = RowSelection;
  // Calls `take` with the selected messages, in the order of RowOrder, until it returns an error. Afterwards, `rest`
  // selects those that were not taken.
  absl::Status Read(Selection& rest, const std::function<absl::Status(pb::Message)>& take);

 private:
  struct Outgoing {
    int64_t source;
    const pb::Message* message;
    size_t piece, in_piece;
    bool with_json = true;
  };
  ArchiveStore(Options options, Database database) : options_(std::move(options)), database_(std::move(database)) {}
  std::string Sql(std::string_view text) const;
  std::string Begin() const;
  absl::Status TryLock(std::string_view before);
  absl::Status NextTransaction(std::string_view before);
  absl::Status Advance(const Piece& piece);
  absl::Status Copy(absl::Span<Outgoing> rows, std::vector<Rejected>& rejected);
  absl::Status TryCopy(absl::Span<const Outgoing> rows);
  absl::Status CheckStored(absl::Span<const Outgoing> rows);
  absl::Status CommitWithFilter();
  absl::Status TryJson(const std::string& json);
  absl::Status UndoIfRejected(absl::Status tried);

  const Options options_;
  Database database_;
  std::string lock_;  // the two numbers of the group's advisory lock
  bool has_filter_column_ = false;
};

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_ARCHIVE_STORE_H_
