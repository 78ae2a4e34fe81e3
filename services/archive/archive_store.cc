#include "services/archive/archive_store.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <pqxx/pqxx>
#include <pqxx/tablewriter>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/types/span.h"
#include "services/common/log.h"
#include "services/common/status.h"

namespace fulmar::archive {
namespace {

namespace pb = ::apache::rocketmq::v2;

// Each brings the tables from the version before to the next one; $T is the name of the table. Never change one that
// was released.
constexpr const char* kMigrations[] = {
    R"sql(
CREATE TABLE $T_sources (
  source bigserial PRIMARY KEY,
  consumer_group text NOT NULL, topic text NOT NULL, shard text NOT NULL, queue int NOT NULL, generation int NOT NULL,
  next_offset bigint NOT NULL DEFAULT 0, last_offset bigint NOT NULL DEFAULT -1, last_message_id text NOT NULL DEFAULT '',
  rows bigint NOT NULL DEFAULT 0, rejected bigint NOT NULL DEFAULT 0, updated_at timestamptz NOT NULL DEFAULT now(),
  UNIQUE (consumer_group, topic, shard, queue, generation));
CREATE TABLE $T (
  source bigint NOT NULL, queue_offset bigint NOT NULL, topic text NOT NULL, message_id text NOT NULL,
  tag text, keys text[] NOT NULL, message_group text, properties jsonb NOT NULL,
  body text, body_json jsonb, body_bytes bytea,
  attempt int NOT NULL, born_at timestamptz NOT NULL, stored_at timestamptz NOT NULL, archived_at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (source, queue_offset));
CREATE INDEX $T_message_id ON $T (message_id);
)sql",
};
constexpr int kVersion = static_cast<int>(std::size(kMigrations));

constexpr size_t kMaxTableName = 48;  // PostgreSQL cuts names off after 63 bytes
constexpr int kReadAtOnce = 500;
// When the database rejects this many rows and takes none, it is the table that is wrong.
constexpr size_t kRejectsAll = 10;

absl::Status CheckTable(std::string_view name) {
  const auto fits = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_'; };
  const bool good = !name.empty() && name.size() <= kMaxTableName && !(name[0] >= '0' && name[0] <= '9') &&
                    std::all_of(name.begin(), name.end(), fits);
  if (good) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("archive.table '", name, "': a name has up to ", kMaxTableName,
                                                 " characters of a-z, 0-9 and _, and begins with no digit"));
}

// What is wrong with one row and not with the next one: bad data, a broken constraint, a limit, an exception of a
// trigger.
bool IsAboutRow(const std::string& state) {
  return absl::StartsWith(state, "22") || absl::StartsWith(state, "23") || absl::StartsWith(state, "54") ||
         state == "P0001";
}

std::string FirstLine(std::string_view text) {
  std::string line(text.substr(0, text.find('\n')));
  return line;
}

// A message on its way into the table.
struct Outgoing {
  int64_t source;
  const pb::Message* message;
  size_t piece, in_piece;
  bool with_json = true;
};

class Copier {
 public:
  Copier(pqxx::work& work, std::string table) : work_(work), table_(std::move(table)) {}

  // Finds those that the database rejects, by halves. A row whose JSON is too much for it goes without that.
  void Copy(absl::Span<Outgoing> rows, std::vector<Rejected>& rejected) {
    const std::optional<std::string> why = Try(rows);
    if (!why) return;
    if (rows.size() > 1) {
      Copy(rows.first(rows.size() / 2), rejected);
      return Copy(rows.subspan(rows.size() / 2), rejected);
    }
    if (RowToSend(rows[0])[kBodyJson].has_value()) {
      rows[0].with_json = false;
      return Copy(rows, rejected);
    }
    rejected.push_back({rows[0].piece, rows[0].in_piece, *why});
  }

 private:
  static MessageRow RowToSend(const Outgoing& outgoing) {
    MessageRow row = RowOf(outgoing.source, *outgoing.message);
    if (!outgoing.with_json) row[kBodyJson].reset();
    return row;
  }

  // Each row is made when it is sent: the database works meanwhile, and only one body is unpacked at a time.
  std::optional<std::string> Try(absl::Span<const Outgoing> rows) {
    pqxx::subtransaction part(work_, "rows");
    try {
      // Its successor, stream_to, takes no whole lines, and its escaping costs as much as all else that this thread
      // does.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
      const std::vector<std::string> columns(kColumnNames.begin(), kColumnNames.end());
      pqxx::tablewriter out(part, table_, columns.begin(), columns.end());
#pragma GCC diagnostic pop
      for (const Outgoing& outgoing : rows) out.write_raw_line(CopyLineOf(RowToSend(outgoing)));
      out.complete();
      part.commit();
      return std::nullopt;
    } catch (const pqxx::sql_error& error) {
      if (!IsAboutRow(error.sqlstate())) throw;
      part.abort();
      return FirstLine(error.what());
    }
  }

  pqxx::work& work_;
  const std::string table_;
};

Place PlaceOf(const pqxx::row& row) {
  return {.source = row["source"].as<int64_t>(),
          .next = row["next_offset"].as<int64_t>(),
          .last = row["last_offset"].as<int64_t>(),
          .last_id = row["last_message_id"].as<std::string>()};
}

google::protobuf::Timestamp TimeOf(double seconds) {
  google::protobuf::Timestamp time;
  time.set_seconds(static_cast<int64_t>(seconds));
  return time;
}

ArchiveStore::Stored StoredOf(const pqxx::row& row) {
  ArchiveStore::Stored stored{
      .source = row["source"].as<int64_t>(), .offset = row["queue_offset"].as<int64_t>(), .message = {}};
  pb::Message& message = stored.message;
  pb::SystemProperties& system = *message.mutable_system_properties();
  message.mutable_topic()->set_name(row["topic"].as<std::string>());
  system.set_message_id(row["message_id"].as<std::string>());
  if (!row["tag"].is_null()) system.set_tag(row["tag"].as<std::string>());
  if (!row["message_group"].is_null()) system.set_message_group(row["message_group"].as<std::string>());
  *system.mutable_born_timestamp() = TimeOf(row["born"].as<double>());
  const nlohmann::json properties = nlohmann::json::parse(row["properties"].c_str());
  for (const auto& [name, value] : properties.items()) {
    (*message.mutable_user_properties())[name] = value.get<std::string>();
  }
  pqxx::array_parser keys = row["keys"].as_array();
  for (auto next = keys.get_next(); next.first != pqxx::array_parser::done; next = keys.get_next()) {
    if (next.first == pqxx::array_parser::string_value) system.add_keys(next.second);
  }
  if (!row["body"].is_null()) {
    message.set_body(row["body"].as<std::string>());
  } else if (!row["body_bytes"].is_null()) {
    message.set_body(pqxx::binarystring(row["body_bytes"]).str());
  }
  return stored;
}

// pqxx reports by exceptions, which end here.
template <class F>
absl::Status Try(F work) {
  try {
    return work();
  } catch (const pqxx::sql_error& error) {
    return absl::UnavailableError(absl::StrCat("the database says: ", FirstLine(error.what())));
  } catch (const std::exception& error) {
    return absl::UnavailableError(absl::StrCat("database: ", FirstLine(error.what())));
  }
}

void Advance(pqxx::work& work, const std::string& sql, const Piece& piece) {
  const pqxx::result moved =
      work.exec_params(sql, piece.from.source, piece.from.next, piece.to.next, piece.to.last, piece.to.last_id,
                       static_cast<int64_t>(piece.messages.size()), piece.rejected);
  if (moved.affected_rows() == 1) return;
  throw pqxx::failure(absl::StrCat("another archive has written queue ", piece.queue.queue, " of topic '",
                                   piece.queue.topic, "' meanwhile"));
}

}  // namespace

struct ArchiveStore::Connection {
  explicit Connection(const std::string& database) : to(database) {}
  pqxx::connection to;
};

ArchiveStore::ArchiveStore(Options options) : options_(std::move(options)) {}
ArchiveStore::~ArchiveStore() = default;

std::string ArchiveStore::Sql(std::string_view text) const {
  return absl::StrReplaceAll(text, {{"$T", options_.table}});
}

absl::StatusOr<std::unique_ptr<ArchiveStore>> ArchiveStore::Open(Options options) {
  FULMAR_RETURN_IF_ERROR(CheckTable(options.table));
  std::unique_ptr<ArchiveStore> store(new ArchiveStore(std::move(options)));
  FULMAR_RETURN_IF_ERROR(store->Connect());
  FULMAR_RETURN_IF_ERROR(store->Migrate());
  FULMAR_RETURN_IF_ERROR(store->TakeGroup());
  return store;
}

absl::StatusOr<std::unique_ptr<ArchiveStore>> ArchiveStore::OpenToRead(Options options) {
  FULMAR_RETURN_IF_ERROR(CheckTable(options.table));
  std::unique_ptr<ArchiveStore> store(new ArchiveStore(std::move(options)));
  FULMAR_RETURN_IF_ERROR(store->Connect());
  return store;
}

absl::Status ArchiveStore::Connect() {
  return Try([this] {
    connection_ = std::make_unique<Connection>(options_.database);
    connection_->to.set_client_encoding("UTF8");
    return absl::OkStatus();
  });
}

absl::Status ArchiveStore::Migrate() {
  return Try([this] {
    pqxx::work work(connection_->to);
    work.exec_params("SELECT pg_advisory_xact_lock(hashtext($1))", options_.table);  // several may start at once
    work.exec(Sql("CREATE TABLE IF NOT EXISTS $T_version (version int NOT NULL)"));
    const pqxx::result found = work.exec(Sql("SELECT version FROM $T_version"));
    const int version = found.empty() ? 0 : found[0][0].as<int>();
    if (version > kVersion) {
      return absl::FailedPreconditionError(absl::StrCat("table ", options_.table, " has version ", version,
                                                        ", which a newer archive made; this one knows ", kVersion));
    }
    for (int at = version; at < kVersion; ++at) work.exec(Sql(kMigrations[at]));
    if (version < kVersion) {
      work.exec(Sql("DELETE FROM $T_version"));
      work.exec_params(Sql("INSERT INTO $T_version VALUES ($1)"), kVersion);
      FULMAR_LOG(kInfo, "archive_tables_made", {{"table", options_.table}, {"version", kVersion}});
    }
    work.commit();
    return absl::OkStatus();
  });
}

// For as long as the connection lives. Two would only disturb each other: Advance() keeps them from writing anything
// twice.
absl::Status ArchiveStore::TakeGroup() {
  return Try([this] {
    pqxx::nontransaction work(connection_->to);
    const pqxx::result taken =
        work.exec_params("SELECT pg_try_advisory_lock(hashtext($1), hashtext($2))", options_.table, options_.group);
    if (taken[0][0].as<bool>()) return absl::OkStatus();
    return absl::UnavailableError(
        absl::StrCat("another archive of group '", options_.group, "' is at work; this one takes over when it ends"));
  });
}

absl::StatusOr<std::vector<SourceRow>> ArchiveStore::Sources() {
  std::vector<SourceRow> sources;
  FULMAR_RETURN_IF_ERROR(Try([&] {
    pqxx::read_transaction work(connection_->to);
    const pqxx::result rows =
        work.exec_params(Sql("SELECT DISTINCT ON (topic, shard, queue) *, "
                             "to_char(updated_at AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"') AS updated "
                             "FROM $T_sources WHERE consumer_group = $1 ORDER BY topic, shard, queue, generation DESC"),
                         options_.group);
    for (const pqxx::row& row : rows) {
      sources.push_back(
          {.queue = {row["topic"].as<std::string>(), row["shard"].as<std::string>(), row["queue"].as<int32_t>()},
           .place = PlaceOf(row),
           .rows = row["rows"].as<int64_t>(),
           .rejected = row["rejected"].as<int64_t>(),
           .updated = row["updated"].as<std::string>()});
    }
    return absl::OkStatus();
  }));
  return sources;
}

absl::StatusOr<Place> ArchiveStore::AddSource(const QueueName& queue) {
  Place place;
  FULMAR_RETURN_IF_ERROR(Try([&] {
    pqxx::work work(connection_->to);
    place = PlaceOf(work.exec_params1(
        Sql("INSERT INTO $T_sources (consumer_group, topic, shard, queue, generation) SELECT $1, $2, $3, $4, "
            "coalesce(max(generation) + 1, 0) FROM $T_sources "
            "WHERE consumer_group = $1 AND topic = $2 AND shard = $3 AND queue = $4 RETURNING *"),
        options_.group, queue.topic, queue.shard, queue.queue));
    work.commit();
    return absl::OkStatus();
  }));
  return place;
}

absl::StatusOr<std::vector<Rejected>> ArchiveStore::Write(const std::vector<Piece>& pieces) {
  std::vector<Outgoing> rows;
  for (size_t piece = 0; piece < pieces.size(); ++piece) {
    for (size_t at = 0; at < pieces[piece].messages.size(); ++at)
      rows.push_back({pieces[piece].from.source, &pieces[piece].messages[at], piece, at});
  }
  const std::string advance =
      Sql("UPDATE $T_sources SET next_offset = $3, last_offset = $4, last_message_id = $5, rows = rows + $6, "
          "rejected = rejected + $7, updated_at = now() WHERE source = $1 AND next_offset = $2");
  std::vector<Rejected> refused;
  FULMAR_RETURN_IF_ERROR(Try([&] {
    pqxx::work work(connection_->to);
    for (const Piece& piece : pieces) Advance(work, advance, piece);
    if (!rows.empty()) Copier(work, options_.table).Copy(absl::MakeSpan(rows), refused);
    if (refused.size() >= kRejectsAll && refused.size() == rows.size()) {
      return absl::UnavailableError(absl::StrCat("the database rejects every message: ", refused.front().why));
    }
    if (refused.empty()) work.commit();
    return absl::OkStatus();
  }));
  return refused;
}

absl::Status ArchiveStore::Read(Selection selection, const std::function<absl::Status(const Stored&)>& take) {
  const std::string condition = selection.condition.empty() ? "true" : selection.condition;
  const std::string query =
      Sql(absl::StrCat("SELECT *, extract(epoch FROM born_at)::float8 AS born FROM $T WHERE (", condition,
                       "\n) AND (source, queue_offset) > ($1, $2) ORDER BY source, queue_offset LIMIT ", kReadAtOnce));
  for (;;) {
    std::vector<Stored> page;
    FULMAR_RETURN_IF_ERROR(Try([&] {
      pqxx::read_transaction work(connection_->to);
      for (const pqxx::row& row : work.exec_params(query, selection.source, selection.offset)) {
        page.push_back(StoredOf(row));
      }
      return absl::OkStatus();
    }));
    for (const Stored& stored : page) {
      FULMAR_RETURN_IF_ERROR(take(stored));
      selection.source = stored.source;
      selection.offset = stored.offset;
    }
    if (page.size() < kReadAtOnce) return absl::OkStatus();
  }
}

}  // namespace fulmar::archive
