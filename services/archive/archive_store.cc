#include "services/archive/archive_store.h"

#include <nlohmann/json.hpp>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/substitute.h"
#include "services/archive/message_row.h"
#include "services/archive/tables.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::archive {
namespace {

constexpr absl::Duration kForTheAnswer = absl::Seconds(2);  // so that the database can say which limit was reached

// By way of JSON for the columns that older tables lack.
constexpr char kSelectSources[] = R"sql(
SELECT topic, shard, queue, source, to_json(s)->>'topic_key', next_offset, last_offset, last_message_id,
  coalesce((to_json(s)->>'last_stored_ms')::bigint, (extract(epoch FROM updated_at) * 1000)::bigint),
  rows, rejected, to_json(s)->>'missed', to_char(updated_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"')
FROM $T_sources s WHERE consumer_group = $1 AND ($2 = '' OR (topic, shard, queue) = ($2, $3, $4))
ORDER BY generation DESC)sql";

// No timeout of PostgreSQL ends a session that waits for the rest of a statement, such as the lines of a COPY.
constexpr char kEndSilentHolder[] = R"sql(
SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE locktype = 'advisory' AND granted AND (classid::int, objid::int, objsubid) = ($0, 2) AND datname = current_database()
  AND usename = current_user AND state = 'active' AND wait_event = 'ClientRead' AND query_start < now() - interval '$1 ms')sql";

constexpr char kSelectMessages[] = R"sql(
SELECT source, queue_offset, message_id, tag, message_group, (extract(epoch FROM born_at) * 1000)::bigint,
  properties, to_json(keys), body, encode(body_bytes, 'hex'), $0, (extract(epoch FROM stored_at) * 1e6)::bigint
FROM unnest($$1::bigint[], $$2::bigint[]) WITH ORDINALITY wanted (source, queue_offset, turn)
  JOIN $$T USING (source, queue_offset) ORDER BY turn)sql";

template <class... Values>
std::vector<std::string> Texts(const Values&... values) {
  return {absl::StrCat(values)...};
}

std::string ArrayOf(const std::vector<int64_t>& numbers) { return absl::StrCat("{", absl::StrJoin(numbers, ","), "}"); }

SourceRow SourceOf(const std::vector<std::string>& row) {
  return {.queue = {row[0], row[1], static_cast<int32_t>(NumberOf(row[2]))},
          .place = {.source = NumberOf(row[3]),
                    .topic_key = row[4],
                    .next = NumberOf(row[5]),
                    .last = {NumberOf(row[6]), row[7], NumberOf(row[8])}},
          .rows = NumberOf(row[9]),
          .rejected = NumberOf(row[10]),
          .missed = NumberOf(row[11]),
          .updated = row[12]};
}

pb::Message MessageOf(const std::vector<std::string>& row) {
  pb::Message message;
  pb::SystemProperties& system = *message.mutable_system_properties();
  system.set_message_id(row[2]);
  if (!row[3].empty()) system.set_tag(row[3]);
  if (!row[4].empty()) system.set_message_group(row[4]);
  const timespec born = absl::ToTimespec(absl::FromUnixMillis(NumberOf(row[5])));
  system.mutable_born_timestamp()->set_seconds(born.tv_sec);
  system.mutable_born_timestamp()->set_nanos(static_cast<int32_t>(born.tv_nsec));
  // Somebody may have edited the row.
  const auto text = [](const nlohmann::json& value) {
    return value.is_string() ? value.get<std::string>() : value.dump();
  };
  const nlohmann::json properties = nlohmann::json::parse(row[6], nullptr, /*allow_exceptions=*/false);
  if (properties.is_object()) {
    for (const auto& [name, value] : properties.items()) (*message.mutable_user_properties())[name] = text(value);
  }
  const nlohmann::json keys = nlohmann::json::parse(row[7], nullptr, /*allow_exceptions=*/false);
  if (keys.is_array()) {
    for (const nlohmann::json& key : keys) system.add_keys(text(key));
  }
  message.set_body(row[8].empty() ? absl::HexStringToBytes(row[9]) : row[8]);
  if (!row[10].empty()) system.set_priority(static_cast<int32_t>(NumberOf(row[10])));
  return message;
}

}  // namespace

absl::StatusOr<std::unique_ptr<ArchiveStore>> ArchiveStore::Connect(Options options) {
  FULMAR_RETURN_IF_ERROR(CheckTableName(options.table));
  FULMAR_ASSIGN_OR_RETURN(Database database, Database::Connect({.address = options.database,
                                                                .silence = options.timeout + kForTheAnswer,
                                                                .stop = options.stop,
                                                                .only_reads = options.only_reads}));
  return std::unique_ptr<ArchiveStore>(new ArchiveStore(std::move(options), std::move(database)));
}

std::string ArchiveStore::Sql(std::string_view text) const { return WithTables(text, options_.table); }

// Settings and locks belong to a transaction, because a pooler gives the session to others afterwards.
// A commit must be durable, because the broker may delete a message as soon as the archive has reported it.
std::string ArchiveStore::Begin() const {
  return absl::Substitute(
      "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = $0; SET LOCAL lock_timeout = $1; "
      "SET LOCAL idle_in_transaction_session_timeout = $0; "
      "SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off';",
      absl::ToInt64Milliseconds(options_.timeout), absl::ToInt64Milliseconds(options_.timeout / 2));
}

absl::Status ArchiveStore::Prepare() {
  FULMAR_RETURN_IF_ERROR(database_.Run(Begin()).status());
  FULMAR_RETURN_IF_ERROR(PrepareTables(database_, options_.table));
  FULMAR_ASSIGN_OR_RETURN(has_filter_column_, PrepareFilterColumn(database_, options_.table));
  return database_.Run("COMMIT").status();
}

// The archive at work always has a transaction open, with the group's lock. The lock only saves work: it is Advance()
// that keeps two archives from storing anything twice.
absl::Status ArchiveStore::TakeGroup() {
  FULMAR_ASSIGN_OR_RETURN(const Database::Rows numbers,
                          database_.Run("SELECT hashtext($1), hashtext($2)", {options_.table, options_.group}));
  lock_ = absl::StrJoin(numbers.front(), ", ");
  // Some databases allow no look at other sessions.
  const absl::Status ended =
      database_.Run(absl::Substitute(kEndSilentHolder, lock_, absl::ToInt64Milliseconds(options_.timeout))).status();
  if (!absl::IsFailedPrecondition(ended)) FULMAR_RETURN_IF_ERROR(ended);
  FULMAR_RETURN_IF_ERROR(TryLock(""));
  return TryLock("SELECT pg_sleep(0.05); COMMIT;");  // a holder that was between two transactions gets it back here
}

absl::Status ArchiveStore::NoteFilter() {
  if (!has_filter_column_) return absl::OkStatus();
  const std::string sql =
      Sql("SELECT DISTINCT topic, filter FROM $T_sources WHERE consumer_group = $1 AND filter NOT IN ($2, '*') AND "
          "next_offset > 0");
  FULMAR_ASSIGN_OR_RETURN(const Database::Rows changed, database_.Run(sql, Texts(options_.group, options_.filter)));
  for (const auto& row : changed) {
    FULMAR_LOG(
        kWarn, "archive_filter_changed",
        {{"topic", row[0]},
         {"before", row[1]},
         {"now", options_.filter},
         {"remedy",
          "messages that the earlier filter passed over are not stored: archive them with another archive.group"}});
  }
  return CommitWithFilter();
}

absl::Status ArchiveStore::CommitWithFilter() {
  const std::string sql =
      Sql("UPDATE $T_sources SET filter = $2 WHERE consumer_group = $1 AND filter IS DISTINCT FROM $2");
  if (has_filter_column_) FULMAR_RETURN_IF_ERROR(database_.Run(sql, Texts(options_.group, options_.filter)).status());
  return NextTransaction("COMMIT;");
}

absl::Status ArchiveStore::TryLock(std::string_view before) {
  FULMAR_ASSIGN_OR_RETURN(
      const Database::Rows taken,
      database_.Run(absl::StrCat(before, Begin(), "SELECT 1 WHERE pg_try_advisory_xact_lock(", lock_, ")")));
  if (!taken.empty()) return absl::OkStatus();
  FULMAR_RETURN_IF_ERROR(database_.Run("COMMIT").status());
  return absl::AlreadyExistsError(
      absl::StrCat("another archive of group '", options_.group, "' is at work; this one takes over when it ends"));
}

absl::Status ArchiveStore::NextTransaction(std::string_view before) {
  return database_.Run(absl::StrCat(before, Begin(), "SELECT pg_advisory_xact_lock(", lock_, ")")).status();
}

// In two requests, so that a pooler can take its connection back in between.
absl::Status ArchiveStore::KeepGroup() {
  FULMAR_RETURN_IF_ERROR(database_.Run("COMMIT").status());
  return NextTransaction("");
}

absl::StatusOr<std::vector<SourceRow>> ArchiveStore::Sources(const std::optional<QueueName>& queue) {
  const QueueName name = queue.value_or(QueueName());
  FULMAR_ASSIGN_OR_RETURN(
      const Database::Rows rows,
      database_.Run(Sql(kSelectSources), Texts(options_.group, name.topic, name.shard, name.queue)));
  std::vector<SourceRow> sources;
  for (const auto& row : rows) sources.push_back(SourceOf(row));
  return sources;
}

absl::StatusOr<std::set<Mark>> ArchiveStore::Marks(const RowRange& range) {
  const std::string sql =
      Sql("SELECT queue_offset, message_id, (extract(epoch FROM stored_at) * 1000)::bigint FROM $T "
          "WHERE source = ANY ($1) AND queue_offset BETWEEN $2 AND $3");
  const std::string sources = absl::StrCat("{", absl::StrJoin(range.sources, ","), "}");
  FULMAR_ASSIGN_OR_RETURN(const Database::Rows rows, database_.Run(sql, Texts(sources, range.first, range.last)));
  std::set<Mark> marks;
  for (const auto& row : rows) marks.insert({NumberOf(row[0]), row[1], NumberOf(row[2])});
  return marks;
}

absl::StatusOr<Place> ArchiveStore::AddSource(const QueueName& queue, Place place) {
  const std::string sql = Sql(R"sql(
INSERT INTO $T_sources (consumer_group, topic, shard, queue, generation, topic_key, next_offset, last_offset, last_message_id, last_stored_ms)
SELECT $1, $2, $3, $4, coalesce(max(generation) + 1, 0), $5, $6, $7, $8, $9 FROM $T_sources
WHERE consumer_group = $1 AND topic = $2 AND shard = $3 AND queue = $4 RETURNING source)sql");
  FULMAR_ASSIGN_OR_RETURN(
      const Database::Rows added,
      database_.Run(sql, Texts(options_.group, queue.topic, queue.shard, queue.queue, place.topic_key, place.next,
                               place.last.offset, place.last.id, place.last.stored_ms)));
  if (added.empty())
    return absl::FailedPreconditionError(Sql("a trigger or rule keeps new rows out of table $T_sources"));
  FULMAR_RETURN_IF_ERROR(CommitWithFilter());
  place.source = NumberOf(added[0][0]);
  return place;
}

absl::Status ArchiveStore::Advance(const Piece& piece) {
  const std::string sql = Sql(R"sql(
UPDATE $T_sources SET next_offset = $3, last_offset = $4, last_message_id = $5, last_stored_ms = $6, topic_key = $7,
  rows = rows + $8, rejected = rejected + $9, missed = missed + $10, updated_at = now()
WHERE source = $1 AND next_offset = $2 RETURNING 1)sql");
  const Place& to = piece.to;
  FULMAR_ASSIGN_OR_RETURN(
      const Database::Rows moved,
      database_.Run(sql, Texts(to.source, piece.from.next, to.next, to.last.offset, to.last.id, to.last.stored_ms,
                               to.topic_key, piece.messages.size(), piece.rejected, piece.missed)));
  if (!moved.empty()) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat("another archive has written queue ", piece.queue.queue, " of topic '",
                                         piece.queue.topic, "' meanwhile"));
}

absl::Status ArchiveStore::UndoIfRejected(absl::Status tried) {
  if (absl::IsInvalidArgument(tried))
    FULMAR_RETURN_IF_ERROR(database_.Run("ROLLBACK TO tried; RELEASE tried").status());
  return tried;
}

// Deferred constraints are checked here, too: at the commit, nobody could tell which row breaks them.
absl::Status ArchiveStore::TryCopy(absl::Span<const Outgoing> rows) {
  const std::string sql =
      Sql(absl::StrCat("SAVEPOINT tried; SET CONSTRAINTS ALL DEFERRED; COPY $T (", absl::StrJoin(kColumnNames, ", "),
                       ") FROM STDIN; SET CONSTRAINTS ALL IMMEDIATE"));
  const absl::StatusOr<size_t> taken = database_.Copy(sql, rows.size(), [&](size_t at) {
    MessageRow row = RowOf(rows[at].source, *rows[at].message);
    if (!rows[at].with_json) row[kBodyJson].reset();
    return CopyLineOf(row);
  });
  FULMAR_RETURN_IF_ERROR(UndoIfRejected(taken.ok() && *taken < rows.size() ? CheckStored(rows) : taken.status()));
  return database_.Run("RELEASE tried").status();
}

// COPY counts neither the rows that a trigger drops nor those that it puts into a child table.
absl::Status ArchiveStore::CheckStored(absl::Span<const Outgoing> rows) {
  std::vector<int64_t> sources, offsets;
  for (const Outgoing& row : rows) {
    sources.push_back(row.source);
    offsets.push_back(MarkOf(*row.message).offset);
  }
  const std::string sql = Sql(R"sql(
SELECT 1 FROM unnest($1::bigint[], $2::bigint[]) sent (source, queue_offset)
WHERE NOT EXISTS (SELECT 1 FROM $T kept WHERE kept.source = sent.source AND kept.queue_offset = sent.queue_offset) LIMIT 1)sql");
  FULMAR_ASSIGN_OR_RETURN(const Database::Rows dropped, database_.Run(sql, Texts(ArrayOf(sources), ArrayOf(offsets))));
  return dropped.empty() ? absl::OkStatus()
                         : absl::InvalidArgumentError(Sql("a trigger keeps the row out of table $T"));
}

absl::Status ArchiveStore::TryJson(const std::string& json) {
  FULMAR_RETURN_IF_ERROR(database_.Run("SAVEPOINT tried").status());
  FULMAR_RETURN_IF_ERROR(UndoIfRejected(database_.Run("SELECT $1::jsonb IS NULL", {json}).status()));
  return database_.Run("RELEASE tried").status();
}

// Finds the rows that the database rejects, by halves. A row whose JSON does not fit into jsonb goes without it.
absl::Status ArchiveStore::Copy(absl::Span<Outgoing> rows, std::vector<Rejected>& rejected) {
  absl::Status tried = TryCopy(rows);
  if (!absl::IsInvalidArgument(tried)) return tried;
  if (rows.size() > 1) {
    FULMAR_RETURN_IF_ERROR(Copy(rows.first(rows.size() / 2), rejected));
    return Copy(rows.subspan(rows.size() / 2), rejected);
  }
  Outgoing& row = rows.front();
  const std::optional<std::string> json = RowOf(row.source, *row.message)[kBodyJson];
  absl::Status fits = json && row.with_json ? TryJson(*json) : absl::OkStatus();
  if (fits.ok()) rejected.push_back({row.piece, row.in_piece, std::string(tried.message())});
  if (!absl::IsInvalidArgument(fits)) return fits;
  row.with_json = false;
  return Copy(rows, rejected);
}

absl::StatusOr<std::vector<Rejected>> ArchiveStore::Write(const std::vector<Piece>& pieces) {
  FULMAR_RETURN_IF_ERROR(NextTransaction("COMMIT;"));  // archived_at is the time at which the transaction began
  std::vector<Outgoing> rows;
  for (size_t piece = 0; piece < pieces.size(); ++piece) {
    FULMAR_RETURN_IF_ERROR(Advance(pieces[piece]));
    for (size_t at = 0; at < pieces[piece].messages.size(); ++at)
      rows.push_back({pieces[piece].from.source, &pieces[piece].messages[at], piece, at});
  }
  std::vector<Rejected> rejected;
  if (!rows.empty()) FULMAR_RETURN_IF_ERROR(Copy(absl::MakeSpan(rows), rejected));
  FULMAR_RETURN_IF_ERROR(NextTransaction(rejected.empty() ? "COMMIT;" : "ROLLBACK;"));
  return rejected;
}

absl::Status ArchiveStore::Read(Selection& rest, const std::function<absl::Status(pb::Message)>& take) {
  if (rest.until_us == 0) {
    FULMAR_ASSIGN_OR_RETURN(const Database::Rows now,
                            database_.Run("SELECT (extract(epoch FROM now()) * 1e6)::bigint"));
    rest.until_us = NumberOf(now[0][0]);
  }
  const std::string query = Sql(absl::Substitute(
      kSelectMessages, rest.with_priority ? "(SELECT queue FROM $T_sources WHERE source = $T.source)" : "NULL"));
  RowOrder order(database_, options_.table, rest);
  while (true) {
    FULMAR_RETURN_IF_ERROR(database_.Run("BEGIN READ ONLY").status());
    FULMAR_ASSIGN_OR_RETURN(const RowOrder::Page keys, order.NextPage());
    FULMAR_ASSIGN_OR_RETURN(const Database::Rows page,
                            database_.Run(query, Texts(ArrayOf(keys.sources), ArrayOf(keys.offsets))));
    FULMAR_RETURN_IF_ERROR(database_.Run("COMMIT").status());
    if (keys.sources.empty()) return absl::OkStatus();
    for (const auto& row : page) {
      FULMAR_RETURN_IF_ERROR(take(MessageOf(row)));
      rest.sent = {NumberOf(row[11]), NumberOf(row[0]), NumberOf(row[1])};
    }
  }
}

}  // namespace fulmar::archive
