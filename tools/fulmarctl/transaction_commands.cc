#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using admin::v1::Transaction;
using nlohmann::ordered_json;

constexpr int kMaxOfPage = 1000;

ordered_json ToJson(const Transaction& transaction) {
  return {{"id", transaction.id()},
          {"topic", transaction.topic()},
          {"messageId", transaction.message_id()},
          {"tag", transaction.tag()},
          {"keys", std::vector<std::string>(transaction.keys().begin(), transaction.keys().end())},
          {"state", transaction.parked() ? "parked" : "undecided"},
          {"checks", transaction.checks()},
          {"sent", TimeText(TimeOf(transaction.sent()))},
          {transaction.parked() ? "parkedSince" : "nextCheck", TimeText(TimeOf(transaction.due()))},
          {"bodyBytes", transaction.body_bytes()},
          {"transactionId", transaction.transaction_id()}};
}

struct ListArguments {
  std::string topic;
  bool parked = false;
  int max = 100;
};

absl::Status List(Session& session, const ListArguments& arguments, bool json) {
  admin::v1::ListTransactionsRequest request;
  request.set_topic(session.WholeName(arguments.topic));
  request.set_parked_only(arguments.parked);
  std::vector<Transaction> all;
  do {
    request.set_max(std::min(kMaxOfPage, arguments.max - static_cast<int>(all.size())));
    const auto page = CallAdmin(session, &AdminService::Stub::ListTransactions, request);
    if (!page.ok()) return page.status();
    all.insert(all.end(), page->transactions().begin(), page->transactions().end());
    request.set_page(page->next_page());
  } while (!request.page().empty() && static_cast<int>(all.size()) < arguments.max);
  if (json) {
    ordered_json out = ordered_json::array();
    for (const Transaction& transaction : all) out.push_back(ToJson(transaction));
    std::cout << out.dump() << "\n";
    return absl::OkStatus();
  }
  std::vector<std::vector<std::string>> rows;
  for (const Transaction& one : all) {
    rows.push_back({one.id(), one.topic().empty() ? "(deleted)" : one.topic(), EscapedText(one.message_id()), TimeText(TimeOf(one.sent())), absl::StrCat(one.checks()),
                    absl::StrCat(one.parked() ? "parked since " : "next check ", TimeText(TimeOf(one.due())))});
  }
  std::cout << Table({"ID", "TOPIC", "MESSAGE", "SENT", "CHECKS", "STATE"}, rows);
  if (!request.page().empty()) std::cout << "... and more: see --max\n";
  return absl::OkStatus();
}

// Notices and producers' logs name a transaction by its message. A send that was repeated has made several.
using TransactionsByMessage = std::map<std::string, std::vector<std::string>>;

// The result is empty if there is no list.
TransactionsByMessage ListByMessage(Session& session) {
  admin::v1::ListTransactionsRequest request;
  request.set_max(kMaxOfPage);
  TransactionsByMessage all;
  do {
    const auto page = CallAdmin(session, &AdminService::Stub::ListTransactions, request);
    if (!page.ok()) return {};
    for (const Transaction& one : page->transactions()) {
      if (!one.message_id().empty()) all[one.message_id()].push_back(one.id());
    }
    request.set_page(page->next_page());
  } while (!request.page().empty());
  return all;
}

// The first id that may be a message's fills `by_message`, which then serves all others.
absl::Status ResolveOne(Session& session, const std::string& id, admin::v1::Resolution resolution, std::optional<TransactionsByMessage>& by_message) {
  admin::v1::ResolveTransactionRequest request;
  request.set_id(id);
  request.set_resolution(resolution);
  absl::Status status = CallAdmin(session, &AdminService::Stub::ResolveTransaction, request).status();
  if (!absl::IsNotFound(status)) return status;
  if (!by_message) by_message = ListByMessage(session);
  const auto found = by_message->find(id);
  if (found == by_message->end()) return status;
  const std::vector<std::string>& ids = found->second;
  if (ids.size() > 1) return absl::InvalidArgumentError(absl::StrCat("the message '", id, "' has several open transactions; name one of ", absl::StrJoin(ids, ", ")));
  request.set_id(ids.front());
  return CallAdmin(session, &AdminService::Stub::ResolveTransaction, request).status();
}

// All are tried; the first error is the result.
absl::Status Resolve(Session& session, const std::vector<std::string>& ids, admin::v1::Resolution resolution, const char* done, bool json) {
  absl::Status first;
  std::optional<TransactionsByMessage> by_message;
  for (const std::string& id : ids) {
    const absl::Status status = ResolveOne(session, id, resolution, by_message);
    if (!status.ok()) {
      if (first.ok()) first = status;
      else std::cerr << "fulmarctl: " << status.message() << "\n";
    } else if (json) {
      std::cout << ordered_json({{"id", id}, {"result", done}}).dump() << "\n";
    } else {
      std::cout << "transaction " << id << " " << done << "\n";
    }
  }
  return first;
}

}  // namespace

void AddTransactionCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* transaction =
      app.add_subcommand("transaction", "List transactions that were neither committed nor rolled back, and decide them")->require_subcommand(1);

  auto arguments = std::make_shared<ListArguments>();
  CLI::App* list = transaction->add_subcommand("list", "List open transactions. Parked ones, about which producers are no longer asked, come first");
  list->add_option("--topic", arguments->topic, "Only transactions in this topic");
  list->add_flag("--parked", arguments->parked, "Only parked transactions");
  list->add_option("--max", arguments->max, "At most this many")->check(CLI::Range(1, 1'000'000))->capture_default_str();
  list->callback([&invocation, arguments] {
    invocation.run = [&invocation, arguments](Session& session) { return List(session, *arguments, invocation.json); };
  });

  const auto add = [&](const char* name, const char* help, admin::v1::Resolution resolution, const char* done) {
    auto ids = std::make_shared<std::vector<std::string>>();
    CLI::App* command = transaction->add_subcommand(name, help);
    command->add_option("ID", *ids, "An id from the list, the id of its message, or the producer's transaction id")->required();
    command->callback([&invocation, ids, resolution, done] {
      invocation.run = [&invocation, ids, resolution, done](Session& session) { return Resolve(session, *ids, resolution, done, invocation.json); };
    });
  };
  add("resume", "Ask the producers again, starting with the first check", admin::v1::RESOLUTION_CHECK_AGAIN, "resumed");
  add("commit", "Commit the transaction, so that the message is delivered", admin::v1::RESOLUTION_COMMIT, "committed");
  add("rollback", "Roll the transaction back, so that the message is never delivered", admin::v1::RESOLUTION_ROLLBACK, "rolled back");
}

}  // namespace fulmar::ctl
