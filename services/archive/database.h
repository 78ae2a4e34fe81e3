#ifndef FULMAR_ARCHIVE_DATABASE_H_
#define FULMAR_ARCHIVE_DATABASE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

struct pg_conn;

namespace fulmar::archive {

// A connection of libpq on which every wait has a time limit and can be interrupted.
// Threads: one at a time.
// Errors:  InvalidArgument (the database refuses these values, and may take others), FailedPrecondition (rights, names
//          or syntax: another try will not help), DeadlineExceeded, Cancelled, and Unavailable for the rest.
class Database {
 public:
  struct Options {
    std::string address;            // a URI or connection string
    absl::Duration silence;         // after which the connection counts as lost
    const std::atomic<bool>* stop;  // borrowed; ends every wait
    bool only_reads = false;        // Otherwise, hosts that are standbys are passed over.
  };
  using Rows = std::vector<std::vector<std::string>>;  // NULL is empty

  static absl::StatusOr<Database> Connect(const Options& options);

  // Without parameters, `sql` may have several statements. Returns the rows of the last one that is a query.
  absl::StatusOr<Rows> Run(const std::string& sql, const std::vector<std::string>& parameters = {});
  // Runs statements of which one is COPY FROM STDIN. Each line is made when it is sent. Returns the number of
  // rows that the table took.
  absl::StatusOr<size_t> Copy(const std::string& sql, size_t lines, absl::FunctionRef<std::string(size_t)> line_at);

 private:
  Database(Options options, pg_conn* connection);
  absl::Status Wait(short events);
  absl::Status Flush();
  // Until the database has answered everything, or waits for the lines of a COPY.
  absl::StatusOr<Rows> Collect();
  absl::Status Broken() const;

  Options options_;
  std::unique_ptr<pg_conn, void (*)(pg_conn*)> connection_;
  size_t copied_ = 0;  // by the last COPY
};

// The number in a column of a row; 0 for NULL.
int64_t NumberOf(const std::string& text);

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_DATABASE_H_
