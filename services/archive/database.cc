#include "services/archive/database.h"

#include <libpq-fe.h>
#include <poll.h>

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar::archive {
namespace {

constexpr int kBetweenLooksAtStopMs = 100;
constexpr size_t kCopyBytes = 64 << 10;

std::string_view FirstLine(std::string_view text) { return text.substr(0, text.find('\n')); }

// `in_function`: it was raised for a line of a COPY or inside a trigger, and not for the statement itself.
absl::StatusCode CodeOf(std::string_view sqlstate, bool in_function) {
  const auto is = [&](std::initializer_list<std::string_view> classes) {
    return std::any_of(classes.begin(), classes.end(), [&](std::string_view one) { return sqlstate.starts_with(one); });
  };
  if (is({"57014"})) return absl::StatusCode::kDeadlineExceeded;
  // The connection, the session and its transaction; locks and conflicts; resources and faults of the server.
  if (sqlstate.empty() ||
      is({"08", "25", "26", "28", "3B", "3D", "40", "55006", "55P", "53", "57", "58", "72", "F0", "XX"}))
    return absl::StatusCode::kUnavailable;
  if (!in_function && is({"0A", "3F", "42"})) return absl::StatusCode::kFailedPrecondition;
  return absl::StatusCode::kInvalidArgument;  // a trigger can raise any code
}

absl::Status ErrorOf(const PGresult* result) {
  const char* const state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  return absl::Status(CodeOf(state == nullptr ? "" : state, PQresultErrorField(result, PG_DIAG_CONTEXT) != nullptr),
                      absl::StrCat("database: ", FirstLine(PQresultErrorMessage(result))));
}

// The errors of libpq quote what it cannot parse, and the host and port that it has found. With a special character in
// the password, these are parts of the password.
absl::Status CheckAddress(const std::string& address) {
  if (!absl::StrContains(address, '=') && !absl::StrContains(address, "://")) return absl::OkStatus();  // only a name
  const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption*)> settings(
      PQconninfoParse(address.c_str(), nullptr), PQconninfoFree);
  bool valid = settings != nullptr;
  for (const PQconninfoOption* one = settings.get(); valid && one->keyword != nullptr; ++one) {
    const std::string_view name = one->keyword, value = one->val == nullptr ? "" : one->val;
    if (name == "host") valid = value.find('@', 1) == std::string_view::npos;
    if (name == "port") valid = value.find_first_not_of("0123456789, ") == std::string_view::npos;
  }
  if (valid) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "archive.database is neither a URI nor a connection string of PostgreSQL. In the password of a URI, write %, @ "
      "and / as %25, %40 and %2F");
}

Database::Rows RowsOf(const PGresult* result) {
  Database::Rows rows;
  for (int row = 0; row < PQntuples(result); ++row) {
    rows.emplace_back();
    for (int column = 0; column < PQnfields(result); ++column)
      rows.back().emplace_back(PQgetvalue(result, row, column));
  }
  return rows;
}

}  // namespace

Database::Database(Options options, pg_conn* connection)
    : options_(std::move(options)), connection_(connection, PQfinish) {}

// Only the blocking form of libpq goes on to the next host when one does not answer.
absl::StatusOr<Database> Database::Connect(const Options& options) {
  FULMAR_RETURN_IF_ERROR(CheckAddress(options.address));
  // The address overrides the settings before it.
  const char* const names[] = {
      "connect_timeout",      "keepalives_idle", "keepalives_interval", "fallback_application_name",
      "target_session_attrs", "dbname",          "client_encoding",     nullptr};
  const char* const hosts = options.only_reads ? "" : "read-write";
  const char* const values[] = {"10", "30", "5", "fulmar-archive", hosts, options.address.c_str(), "UTF8", nullptr};
  Database database(options, PQconnectdbParams(names, values, /*expand_dbname=*/1));
  PGconn* const connection = database.connection_.get();
  if (PQstatus(connection) != CONNECTION_OK || PQsetnonblocking(connection, 1) != 0) return database.Broken();
  PQsetNoticeProcessor(
      connection, [](void*, const char*) {}, nullptr);  // they may quote messages
  return database;
}

absl::Status Database::Broken() const {
  return absl::UnavailableError(absl::StrCat("database: ", FirstLine(PQerrorMessage(connection_.get()))));
}

absl::Status Database::Wait(short events) {
  pollfd socket{.fd = PQsocket(connection_.get()), .events = events, .revents = 0};
  if (socket.fd < 0) return Broken();
  for (absl::Duration waited; waited < options_.silence; waited += absl::Milliseconds(kBetweenLooksAtStopMs)) {
    if (*options_.stop) return absl::CancelledError("interrupted");
    if (poll(&socket, 1, kBetweenLooksAtStopMs) > 0)
      return PQconsumeInput(connection_.get()) == 1 ? absl::OkStatus() : Broken();
  }
  return absl::DeadlineExceededError(
      absl::StrCat("database: no answer within ", absl::FormatDuration(options_.silence), " (see archive.timeout)"));
}

absl::Status Database::Flush() {
  while (const int left = PQflush(connection_.get()))
    FULMAR_RETURN_IF_ERROR(left < 0 ? Broken() : Wait(POLLIN | POLLOUT));
  return absl::OkStatus();
}

absl::StatusOr<Database::Rows> Database::Collect() {
  FULMAR_RETURN_IF_ERROR(Flush());
  absl::StatusOr<Rows> answer = Rows();
  while (true) {
    while (PQisBusy(connection_.get()) == 1) FULMAR_RETURN_IF_ERROR(Wait(POLLIN));
    const std::unique_ptr<PGresult, void (*)(PGresult*)> result(PQgetResult(connection_.get()), PQclear);
    const ExecStatusType kind = PQresultStatus(result.get());
    if (result == nullptr || kind == PGRES_COPY_IN) return answer;
    const bool ends_copy = kind == PGRES_COMMAND_OK && std::string_view(PQcmdStatus(result.get())).starts_with("COPY");
    if (ends_copy && !absl::SimpleAtoi(PQcmdTuples(result.get()), &copied_)) copied_ = 0;
    if (!answer.ok() || kind == PGRES_COMMAND_OK) continue;
    answer = kind == PGRES_TUPLES_OK ? absl::StatusOr<Rows>(RowsOf(result.get())) : ErrorOf(result.get());
  }
}

absl::StatusOr<Database::Rows> Database::Run(const std::string& sql, const std::vector<std::string>& parameters) {
  std::vector<const char*> values;
  for (const std::string& parameter : parameters) values.push_back(parameter.c_str());
  const int sent = values.empty() ? PQsendQuery(connection_.get(), sql.c_str())
                                  : PQsendQueryParams(connection_.get(), sql.c_str(), static_cast<int>(values.size()),
                                                      nullptr, values.data(), nullptr, nullptr, 0);
  return sent == 1 ? Collect() : Broken();
}

absl::StatusOr<size_t> Database::Copy(const std::string& sql, size_t lines,
                                      absl::FunctionRef<std::string(size_t)> line_at) {
  FULMAR_RETURN_IF_ERROR(Run(sql).status());
  std::string text;
  for (size_t at = 0; at < lines; text.clear()) {
    while (at < lines && text.size() < kCopyBytes) absl::StrAppend(&text, line_at(at++), "\n");
    if (PQputCopyData(connection_.get(), text.data(), static_cast<int>(text.size())) != 1) return Broken();
    FULMAR_RETURN_IF_ERROR(Flush());
  }
  if (PQputCopyEnd(connection_.get(), nullptr) != 1) return Broken();
  FULMAR_RETURN_IF_ERROR(Collect().status());
  return copied_;
}

int64_t NumberOf(const std::string& text) {
  int64_t number = 0;
  return absl::SimpleAtoi(text, &number) ? number : 0;
}

}  // namespace fulmar::archive
