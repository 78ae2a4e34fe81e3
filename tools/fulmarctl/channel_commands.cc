// `channel list`: the channels of a lite topic, and where a group stands in each.
#include <iostream>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/delivery_output.h"
#include "tools/fulmarctl/insight_commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using admin::v1::ListChannelsRequest;
using admin::v1::ListChannelsResponse;
using nlohmann::ordered_json;

struct ChannelArguments {
  std::string topic, group, search, page;
  int max = 100;
  bool subscribed = false, behind = false;
};

// The server's pages may be short. A search among millions of channels would take minutes to fill the list, so after
// some seconds it ends with what it has.
absl::StatusOr<ListChannelsResponse> ChannelsOf(Session& session, const ChannelArguments& arguments) {
  ListChannelsRequest request;
  request.set_topic(session.WholeName(arguments.topic));
  request.set_group(session.WholeName(arguments.group));
  request.set_search(arguments.search);
  request.set_page(arguments.page);
  if (arguments.subscribed) request.set_which(ListChannelsRequest::SUBSCRIBED);
  if (arguments.behind) request.set_which(ListChannelsRequest::BEHIND);
  const absl::Time until = absl::Now() + session.options().timeout;
  ListChannelsResponse all;
  do {
    request.set_max(static_cast<uint32_t>(arguments.max - all.channels_size()));
    FULMAR_ASSIGN_OR_RETURN(const auto page, CallInsight(session, &InsightStub::ListChannels, request));
    if (!page.missing().empty()) return absl::UnavailableError("the channels cannot be listed without that shard");
    all.MergeFrom(page);
    request.set_page(page.next_page());
  } while (!request.page().empty() && all.channels_size() < arguments.max &&
           (arguments.search.empty() || absl::Now() < until));
  all.set_next_page(request.page());
  return all;
}

ordered_json ChannelsJson(const ListChannelsResponse& list, const ChannelArguments& arguments) {
  ordered_json rows = ordered_json::array();
  for (const admin::v1::Channel& channel : list.channels()) {
    ordered_json row = {{"name", channel.name()}, {"queue", channel.queue()}, {"messages", channel.messages()}};
    if (!arguments.group.empty()) {
      row["lag"] = channel.lag();
      row["subscribers"] = std::vector<std::string>(channel.subscribers().begin(), channel.subscribers().end());
      row["next"] = channel.has_next() ? DeliveryJson(channel.next()) : ordered_json();
    }
    rows.push_back(std::move(row));
  }
  return {{"channels", rows}, {"nextPage", list.next_page()}, {"mostCounted", list.most_counted()}};
}

std::string NextMessageText(const admin::v1::Channel& channel) {
  if (!channel.has_next()) return "-";
  const admin::v1::Delivery& next = channel.next();
  std::string text = absl::StrCat("queue offset ", next.offset(), ", ", DeliveryText(next));
  if (next.attempt() > 0) absl::StrAppend(&text, ", attempt ", next.attempt());
  if (!next.client_id().empty()) absl::StrAppend(&text, " at ", CellText(next.client_id()));
  return text;
}

std::string SubscribersText(const admin::v1::Channel& channel) {
  const auto append = [](std::string* out, const std::string& id) { out->append(id.empty() ? "(absent)" : id); };
  return CellText(absl::StrJoin(channel.subscribers(), ", ", append));
}

std::string ChannelsTable(const ListChannelsResponse& list, const ChannelArguments& arguments) {
  const auto count = [&list](int64_t number) { return absl::StrCat(number, number == list.most_counted() ? "+" : ""); };
  std::vector<std::string> headings = {"CHANNEL", "QUEUE", "MESSAGES"};
  if (!arguments.group.empty()) headings.insert(headings.end(), {"LAG", "SUBSCRIBERS", "NEXT MESSAGE"});
  std::vector<std::vector<std::string>> rows;
  for (const admin::v1::Channel& channel : list.channels()) {
    rows.push_back({channel.name(), absl::StrCat(channel.queue()), count(channel.messages()), count(channel.lag()),
                    SubscribersText(channel), NextMessageText(channel)});
    rows.back().resize(headings.size());
  }
  return Table(headings, rows);
}

absl::Status ListChannels(Session& session, const ChannelArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const ListChannelsResponse list, ChannelsOf(session, arguments));
  std::cout << (json ? ChannelsJson(list, arguments).dump() + "\n" : ChannelsTable(list, arguments));
  if (!json && !list.next_page().empty()) std::cerr << "there may be more: --page " << list.next_page() << "\n";
  return absl::OkStatus();
}

}  // namespace

void AddChannelCommands(CLI::App& app, Invocation& invocation) {
  CLI::App& list = *app.add_subcommand("channel", "List the channels of lite topics")
                        ->require_subcommand(1)
                        ->add_subcommand("list", "List the channels that have messages, in a fixed order");
  ChannelArguments& arguments = Runs(list, invocation, ListChannels);
  list.add_option("TOPIC", arguments.topic, "The lite topic's name")->required();
  list.add_option("--group", arguments.group, "Also show this group's lag, subscribers and next message")
      ->check(NotBlank());
  list.add_option("--search", arguments.search,
                  "Only those with this in their name; an exact match comes first. It searches for at most --timeout")
      ->check(NotBlank());
  list.add_flag("--subscribed", arguments.subscribed, "Those that have a subscriber, with or without messages")
      ->needs("--group");
  list.add_flag("--behind", arguments.behind, "Those that have a subscriber and a lag")
      ->needs("--group")
      ->excludes("--subscribed");
  list.add_option("--max", arguments.max, "At most this many")->check(CLI::Range(1, 1'000'000))->capture_default_str();
  list.add_option("--page", arguments.page, "Go on where an earlier list has ended");
}

}  // namespace fulmar::ctl
