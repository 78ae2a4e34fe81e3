// The commands of `group` that see and settle single messages.
#include <algorithm>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/delivery_output.h"
#include "tools/fulmarctl/insight_commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using admin::v1::Delivery;
using nlohmann::ordered_json;
using SettleRequest = admin::v1::SettleDeliveriesRequest;

constexpr uint32_t kMostDeliveries = 10'000;

struct DeliveryArguments {
  std::string group, topic, client, shard;
  int32_t queue = 0;
  int64_t offset = 0;
  uint32_t max = 100;
  bool held = false, waiting = false, dead_letter = false, dry_run = false;
};

std::vector<std::string> DeliveryRow(const Delivery& delivery) {
  return {delivery.topic(),
          delivery.shard(),
          absl::StrCat(delivery.queue()),
          absl::StrCat(delivery.offset()),
          delivery.has_stored() ? TimeText(TimeOf(delivery.stored())) : "-",
          delivery.attempt() > 0 ? absl::StrCat(delivery.attempt()) : "-",
          DeliveryText(delivery),
          CellText(delivery.client_id())};
}

// An empty list would look as if a misspelled name were right.
absl::Status CheckTopicAndClient(Session& session, const DeliveryArguments& arguments) {
  if (!arguments.topic.empty()) FULMAR_RETURN_IF_ERROR(CheckTopicExists(session, arguments.topic));
  if (arguments.client.empty()) return absl::OkStatus();
  admin::v1::DescribeGroupRequest request;
  request.set_name(arguments.group);
  FULMAR_ASSIGN_OR_RETURN(const auto group, CallAdmin(session, &admin::v1::AdminService::Stub::DescribeGroup, request));
  const auto is_it = [&](const admin::v1::BroadcastClient& one) { return one.client_id() == arguments.client; };
  if (std::ranges::count(group.client_ids(), arguments.client) > 0 ||
      std::ranges::any_of(group.broadcast_clients(), is_it))
    return absl::OkStatus();
  return absl::NotFoundError(absl::StrCat("group '", arguments.group, "' has no client '", arguments.client,
                                          "'; `fulmarctl client list` shows its clients"));
}

absl::StatusOr<admin::v1::ListDeliveriesResponse> DeliveriesOf(Session& session, const DeliveryArguments& arguments,
                                                               Delivery::State state, uint32_t max) {
  admin::v1::ListDeliveriesRequest request;
  request.set_group(arguments.group);
  request.set_topic(arguments.topic);
  request.set_client_id(arguments.client);
  request.set_state(state);
  request.set_max(max);
  FULMAR_ASSIGN_OR_RETURN(auto list, CallInsight(session, &InsightStub::ListDeliveries, request));
  if (list.total() == 0 && list.missing().empty()) FULMAR_RETURN_IF_ERROR(CheckTopicAndClient(session, arguments));
  return list;
}

absl::Status ListDeliveries(Session& session, const DeliveryArguments& arguments, bool json) {
  const Delivery::State state = arguments.held      ? Delivery::HELD
                                : arguments.waiting ? Delivery::WAITING
                                                    : Delivery::UNSPECIFIED;
  FULMAR_ASSIGN_OR_RETURN(const auto list, DeliveriesOf(session, arguments, state, arguments.max));
  ordered_json out = ordered_json::array();
  std::vector<std::vector<std::string>> rows;
  for (const Delivery& delivery : list.deliveries()) {
    out.push_back(DeliveryJson(delivery));
    rows.push_back(DeliveryRow(delivery));
  }
  std::cout << (json ? out.dump() + "\n"
                     : Table({"TOPIC", "SHARD", "QUEUE", "OFFSET", "STORED", "ATTEMPT", "STATE", "CLIENT"}, rows));
  if (list.total() > list.deliveries_size())
    std::cerr << "these are " << list.deliveries_size() << " of " << list.total() << "; --max shows more\n";
  if (list.missing().empty()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("the messages on shard '", list.missing(0).shard(), "' were left out"));
}

absl::Status DeliverNow(Session& session, const DeliveryArguments& arguments, bool json) {
  if (!arguments.held && !arguments.waiting && arguments.client.empty())
    return absl::InvalidArgumentError("say which messages: --client ID, --held or --waiting");
  FULMAR_ASSIGN_OR_RETURN(
      const auto list,
      DeliveriesOf(session, arguments, arguments.waiting ? Delivery::WAITING : Delivery::HELD, kMostDeliveries));
  // A server refuses a request with many thousands of them, because it has too many parts.
  constexpr int kDeliveriesInOneCall = 1000;
  int64_t delivered = arguments.dry_run ? list.deliveries_size() : 0;
  for (int first = 0; !arguments.dry_run && first < list.deliveries_size(); first += kDeliveriesInOneCall) {
    SettleRequest request;
    request.set_group(arguments.group);
    request.set_action(SettleRequest::DELIVER_NOW);
    for (int i = first; i < std::min(first + kDeliveriesInOneCall, list.deliveries_size()); ++i)
      *request.add_deliveries() = list.deliveries(i);
    FULMAR_ASSIGN_OR_RETURN(const auto answer,
                            CallAdmin(session, &admin::v1::AdminService::Stub::SettleDeliveries, request));
    delivered += answer.settled();
  }
  const int64_t changed = list.deliveries_size() - delivered, left = list.total() - list.deliveries_size();
  if (json) {
    const ordered_json out = {
        {"messages", delivered}, {"changedMeanwhile", changed}, {"left", left}, {"dryRun", arguments.dry_run}};
    std::cout << out.dump() << "\n";
  } else {
    std::cout << "messages that " << (arguments.dry_run ? "would be" : "are") << " delivered again now: " << delivered
              << "\n";
    if (delivered > 0) std::cout << "any whose time to live is over ends as expired instead\n";
    if (list.total() == 0) std::cerr << "this does not cover what classic consumers have fetched; see `group skip`\n";
    if (changed > 0) std::cout << "left alone, because they have ended or changed meanwhile: " << changed << "\n";
    if (left > 0) std::cout << "left for another run: " << left << "\n";
  }
  if (list.missing().empty()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("the messages on shard '", list.missing(0).shard(), "' were left out"));
}

absl::StatusOr<Delivery> FindDelivery(Session& session, const DeliveryArguments& arguments) {
  FULMAR_ASSIGN_OR_RETURN(const auto list, DeliveriesOf(session, arguments, Delivery::UNSPECIFIED, kMostDeliveries));
  std::vector<Delivery> found;
  std::ranges::copy_if(list.deliveries(), std::back_inserter(found), [&](const Delivery& one) {
    return one.queue() == arguments.queue && one.offset() == arguments.offset &&
           (arguments.shard.empty() || one.shard() == arguments.shard);
  });
  const std::string place =
      absl::StrCat("offset ", arguments.offset, " of queue ", arguments.queue, " in topic '", arguments.topic, "'");
  if (!list.missing().empty() && (arguments.shard.empty() || found.empty()))
    return absl::UnavailableError(
        absl::StrCat("shard '", list.missing(0).shard(), "' may have that message; for another one, give --shard"));
  if (found.empty()) {
    return absl::NotFoundError(absl::StrCat("group '", arguments.group, "' has no unfinished delivery at ", place,
                                            "; `fulmarctl group deliveries` lists them"));
  }
  if (found.size() > 1)
    return absl::InvalidArgumentError(
        absl::StrCat("several deliveries are at ", place, "; add --shard, or --client in a broadcast group"));
  if (!found.front().is_next())
    return absl::FailedPreconditionError(
        absl::StrCat("the message at ", place, " waits for an earlier one of its message group"));
  return found.front();
}

absl::Status SkipDelivery(Session& session, const DeliveryArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const Delivery delivery, FindDelivery(session, arguments));
  if (!arguments.dry_run) {
    SettleRequest request;
    request.set_group(arguments.group);
    request.set_action(arguments.dead_letter ? SettleRequest::DEAD_LETTER : SettleRequest::SKIP);
    *request.add_deliveries() = delivery;
    request.mutable_deliveries(0)->set_held_behind(INT64_MAX);  // nobody has seen the number, and traffic raises it
    FULMAR_ASSIGN_OR_RETURN(const auto answer,
                            CallAdmin(session, &admin::v1::AdminService::Stub::SettleDeliveries, request));
    if (answer.settled() == 0)
      return absl::FailedPreconditionError("the message has ended meanwhile, so nothing was changed");
  }
  if (json) {
    ordered_json out = DeliveryJson(delivery);
    out["result"] = arguments.dead_letter ? "dead letter" : "skipped";
    out["dryRun"] = arguments.dry_run;
    std::cout << out.dump() << "\n";
    return absl::OkStatus();
  }
  std::cout << "the message " << (arguments.dry_run ? "would be " : "is ")
            << (arguments.dead_letter ? "a dead letter" : "skipped") << "\n";
  if (delivery.held_behind() > 0) {
    std::cout << "later messages that its consumer has, and that come again: at most " << delivery.held_behind()
              << ". It may also process the copies that it has, unless you restart it\n";
  }
  return absl::OkStatus();
}

}  // namespace

void AddDeliveryCommands(CLI::App& app, Invocation& invocation) {
  const auto add = [&](const char* name, const char* help, auto run) {
    CLI::App& command = *app.get_subcommand("group")->add_subcommand(name, help);
    DeliveryArguments& arguments = Runs<DeliveryArguments>(command, invocation, run);
    command.add_option("NAME", arguments.group, "The consumer group's name")->required();
    return std::pair<CLI::App&, DeliveryArguments&>(command, arguments);
  };
  const auto add_selection = [](CLI::App& command, DeliveryArguments& which) {
    command.add_option("--topic", which.topic, "Only those of this topic")->check(NotBlank());
    command.add_option("--client", which.client, "Only those of the client with this id")->check(NotBlank());
    command.add_flag("--held", which.held, "Those that consumers hold");
    command.add_flag("--waiting", which.waiting, "Those that wait for their retry")->excludes("--held");
  };

  auto [list, listed] =
      add("deliveries", "List the messages that the group has begun and not finished", ListDeliveries);
  add_selection(list, listed);
  list.add_option("--max", listed.max, "At most this many; without it, 100")->check(CLI::Range(1U, kMostDeliveries));

  auto [now, which] =
      add("deliver-now",
          "Take messages away from their consumers, or retry waiting ones now. No finished message comes again",
          DeliverNow);
  add_selection(now, which);
  now.add_flag("--dry-run", which.dry_run, "Only say how many these are");

  auto [skip, one] =
      add("skip", "Skip one message that `group deliveries` lists, so that its message group goes on", SkipDelivery);
  skip.add_option("--topic", one.topic, "Its topic")->required();
  skip.add_option("--queue", one.queue, "Its queue")->required();
  skip.add_option("--offset", one.offset, "Its offset")->required();
  skip.add_option("--shard", one.shard, "Its shard, if the topic has several");
  skip.add_option("--client", one.client, "In a broadcast group: the client that is to skip it");
  skip.add_flag("--dead-letter", one.dead_letter, "Keep it as a dead letter");
  skip.add_flag("--dry-run", one.dry_run, "Only say what would happen");
}

}  // namespace fulmar::ctl
