// The part of AdminHandler that creates, changes, deletes and lists subscriptions.
#include "services/admin/subscription_handler.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/admin/admin_handler.h"
#include "services/broker/filter/filter.h"
#include "services/common/base/status.h"
#include "services/common/grpc/grpc_status.h"
#include "services/v2/status_convert.h"

namespace fulmar::admin {
namespace {

using index::SubscriptionDefinition;
using SubscriptionRows = absl::StatusOr<std::vector<SubscriptionDefinition>>;

// Ends the call if `status` is an error.
bool EndsWithError(common::UnaryCall* reply, const absl::Status& status) {
  if (status.ok()) return false;
  reply->Finish(common::ToGrpc(status));
  return true;
}

// A shard that describes a group has fetched its subscriptions, so a change holds for whatever the caller does next.
template <class Response>
auto AnswerOnceConfirmed(common::UnaryCall* reply, Response* response) {
  return [reply, response](const auto& description) {
    response->set_unconfirmed(std::string(description.status().message()));
    reply->Finish(grpc::Status::OK);
  };
}

v1::Subscription SubscriptionProto(const SubscriptionDefinition& subscription) {
  v1::Subscription out;
  out.set_group(subscription.group);
  out.set_topic(subscription.topic);
  out.set_origin(static_cast<v1::Subscription::Origin>(subscription.origin));  // same numbers
  *out.mutable_created() = v2edge::ToProto(subscription.created);
  if (subscription.start != absl::InfinitePast()) *out.mutable_start() = v2edge::ToProto(subscription.start);
  for (const index::SubscribedFilter& filter : subscription.filters) {
    v1::Subscription::Filter& one = *out.add_filters();
    one.set_expression(filter.wish.expression);
    one.set_sql(filter.wish.sql);
    one.set_max_bytes(filter.wish.max_bytes);
    one.set_declared(filter.is_declared);
    one.mutable_shards()->Add(filter.shards.begin(), filter.shards.end());
  }
  return out;
}

// Nullopt: as the group says.
absl::StatusOr<std::optional<absl::Time>> StartAskedFor(const v1::CreateSubscriptionRequest& request, absl::Time now) {
  if (request.has_undelete() && !request.undelete())
    return absl::InvalidArgumentError("undelete must be true, or be left out");
  if (request.from() == v1::START_FROM_EARLIEST) return absl::InfinitePast();
  if (request.from() == v1::START_FROM_LATEST) return now;
  if (request.from() != v1::START_FROM_UNSPECIFIED)
    return absl::InvalidArgumentError(absl::StrCat("from number ", request.from(), " is not one of earliest, latest"));
  if (!request.has_time()) return std::nullopt;
  const absl::Time time = v2edge::FromProto(request.time());
  if (time <= absl::UnixEpoch()) return absl::InfinitePast();
  if (time <= now + absl::Minutes(1)) return std::min(time, now);  // the caller's clock may be ahead
  return absl::InvalidArgumentError(
      absl::StrCat("the subscription of group '", request.group(), "' cannot start in the future"));
}

using Filters = std::vector<index::SubscribedFilter>;

// They are written as shards write those of members, so that equal filters have equal texts.
absl::StatusOr<Filters> FiltersAskedFor(const v1::SetSubscriptionFiltersRequest& request) {
  Filters filters;
  for (const bool sql : {false, true}) {
    const std::string& text = sql ? request.sql() : request.tags();
    if (text.empty()) continue;
    FULMAR_ASSIGN_OR_RETURN(const broker::Filter filter,
                            broker::Filter::Parse(sql ? broker::FilterKind::kSql : broker::FilterKind::kTag, text));
    filters.push_back({.wish = {.sql = sql, .expression = filter.ToString()}, .shards = {}, .is_declared = true});
  }
  return filters;
}

bool HasDeclared(const SubscriptionDefinition& subscription, const Filters& filters) {
  const auto is_declared = [&](const index::SubscribedFilter& wanted) {
    const auto same = std::ranges::find(subscription.filters, wanted.wish, &index::SubscribedFilter::wish);
    return same != subscription.filters.end() && same->is_declared;
  };
  return std::ranges::all_of(filters, is_declared) &&
         std::ranges::count_if(subscription.filters, &index::SubscribedFilter::is_declared) == std::ssize(filters);
}

absl::Status NoSubscription(const SubscriptionDefinition& removed) {
  return absl::NotFoundError(
      absl::StrCat("group '", removed.group, "' has no subscription to topic '", removed.topic, "'"));
}

// The shards enter the filters of their members again. If one of them changes the subscription first, this is repeated.
void ReplaceFilters(index::DefinitionStore& store, SubscriptionDefinition wanted, const Filters& filters,
                    absl::Time now, index::Done<SubscriptionDefinition> done) {
  if (wanted.removed) return std::move(done)(NoSubscription(wanted));
  wanted.filters = filters;
  wanted.filters_set =
      std::max(absl::FromUnixMicros(absl::ToUnixMicros(now)), wanted.filters_set + absl::Microseconds(1));
  store.PutSubscription(
      wanted, [&store, wanted, now, done = std::move(done)](absl::StatusOr<SubscriptionDefinition> stored) mutable {
        if (!stored.ok() || stored->filters_set == wanted.filters_set) return std::move(done)(std::move(stored));
        ReplaceFilters(store, *std::move(stored), wanted.filters, now, std::move(done));
      });
}

// What a call is about. Without a stored subscription, `subscription` is a removed one.
struct SubscriptionAsStored {
  index::GroupDefinition group;
  SubscriptionDefinition subscription;
  bool selects_channels = false;
};

// Ends the call unless group and topic exist.
template <class Then>
void WithStored(index::DefinitionStore& store, common::UnaryCall* reply, const std::string& group_name,
                const std::string& topic_name, Then then) {
  store.GetGroup(group_name, [&store, reply, topic_name, then](const absl::StatusOr<index::GroupDefinition>& group) {
    if (EndsWithError(reply, group.status())) return;
    store.GetTopic(topic_name, [&store, reply, group, then](const absl::StatusOr<index::TopicDefinition>& topic) {
      if (EndsWithError(reply, topic.status())) return;
      const SubscriptionDefinition none{.group = group->name,
                                        .group_created = group->created,
                                        .topic = topic->name,
                                        .topic_id = topic->topic_id,
                                        .removed = true};
      store.ListSubscriptions({.after = {none.group, none.topic_id - 1}, .only_its_group = true},
                              [reply, group, topic, none, then](const SubscriptionRows& rows) {
                                if (EndsWithError(reply, rows.status())) return;
                                const bool is_stored = !rows->empty() && rows->front().id() == none.id();
                                then(SubscriptionAsStored{*group, is_stored ? rows->front() : none,
                                                          index::SelectsChannels(*group, *topic)});
                              });
    });
  });
}

absl::StatusOr<index::SubscriptionPage> PageAskedFor(const v1::ListSubscriptionsRequest& request) {
  index::SubscriptionPage page{.after = {request.group(), 0}, .only_its_group = !request.group().empty()};
  if (request.page().empty()) return page;
  const std::pair<std::string, std::string> id_and_group = absl::StrSplit(request.page(), absl::MaxSplits(':', 1));
  page.after.group = id_and_group.second;
  if (!absl::SimpleAtoi(id_and_group.first, &page.after.topic_id) ||
      (page.only_its_group && page.after.group != request.group()))
    return absl::InvalidArgumentError(absl::StrCat("page '", request.page(), "' is no next_page of this list"));
  return page;
}

// `topic` "": of all topics.
void AddLive(const std::vector<SubscriptionDefinition>& rows, const std::string& topic,
             v1::ListSubscriptionsResponse& list) {
  for (const SubscriptionDefinition& row : rows) {
    if (!row.removed && (topic.empty() || row.topic == topic)) *list.add_subscriptions() = SubscriptionProto(row);
  }
}

// As it would come back.
SubscriptionDefinition Undeleted(SubscriptionDefinition subscription) {
  subscription.removed = false;
  subscription.filters = std::exchange(subscription.remains->filters, {});
  subscription.filters_set = subscription.remains->filters_set;
  return subscription;
}

void AddDeleted(const std::vector<SubscriptionDefinition>& rows, const std::string& topic, absl::Time now,
                v1::ListSubscriptionsResponse& list) {
  for (const SubscriptionDefinition& row : rows) {
    if (!row.CanComeBack(now) || (!topic.empty() && row.topic != topic)) continue;
    v1::Subscription& one = *list.add_subscriptions() = SubscriptionProto(Undeleted(row));
    *one.mutable_deleted() = v2edge::ToProto(row.remains->deleted);
    *one.mutable_kept_until() = v2edge::ToProto(row.remains->kept_until);
  }
}

absl::Status HasSubscribedAnew(const SubscriptionDefinition& subscription) {
  return absl::AlreadyExistsError(absl::StrCat("group '", subscription.group, "' has a subscription to topic '",
                                               subscription.topic, "'; `fulmarctl group reset-offset` moves it"));
}

void BringBack(index::DefinitionStore& store, const SubscriptionDefinition& deleted, absl::Time now,
               index::Done<SubscriptionDefinition> done) {
  if (!deleted.removed) return std::move(done)(HasSubscribedAnew(deleted));
  if (!deleted.CanComeBack(now)) {
    return std::move(done)(absl::NotFoundError(
        absl::StrCat("no deleted subscription of group '", deleted.group, "' to topic '", deleted.topic, "' is kept")));
  }
  SubscriptionDefinition wanted = Undeleted(deleted);
  wanted.created = absl::UnixEpoch();  // So it follows the deletion, at every shard.
  store.PutSubscription(wanted, [done = std::move(done)](absl::StatusOr<SubscriptionDefinition> stored) mutable {
    if (stored.ok() && !stored->removed && !stored->remains) return std::move(done)(HasSubscribedAnew(*stored));
    std::move(done)(std::move(stored));
  });
}

void ListSubscriptionsAfter(index::DefinitionStore& store, index::SubscriptionId after,
                            v1::ListSubscriptionsResponse all, index::Done<v1::ListSubscriptionsResponse> done) {
  auto add = [&store, all = std::move(all), done = std::move(done)](const SubscriptionRows& rows) mutable {
    if (!rows.ok() && !absl::IsFailedPrecondition(rows.status())) return std::move(done)(rows.status());
    if (!rows.ok() || rows->empty()) return std::move(done)(std::move(all));
    AddLive(*rows, "", all);
    ListSubscriptionsAfter(store, rows->back().id(), std::move(all), std::move(done));
  };
  store.ListSubscriptions({.after = std::move(after)}, std::move(add));
}

// The next page has the name of the last row's group. So a page ends with a row of the team, and is empty only at the
// end of the list.
void ListOfTeam(index::DefinitionStore& store, const Team& team, index::SubscriptionPage page,
                index::Done<std::vector<SubscriptionDefinition>> done) {
  auto narrow = [&store, team, page, done = std::move(done)](SubscriptionRows rows) mutable {
    if (!rows.ok() || rows->empty()) return std::move(done)(std::move(rows));
    page.after = rows->back().id();
    std::erase_if(*rows, [&team](const SubscriptionDefinition& row) { return !team.HasGroup(row.group); });
    rows->empty() ? ListOfTeam(store, team, std::move(page), std::move(done)) : std::move(done)(std::move(rows));
  };
  store.ListSubscriptions(page, std::move(narrow));
}

}  // namespace

void ListAllSubscriptions(index::DefinitionStore& definitions, index::Done<v1::ListSubscriptionsResponse> done) {
  ListSubscriptionsAfter(definitions, {}, {}, std::move(done));
}

void AdminHandler::CreateSubscription(common::UnaryCall* reply, const v1::CreateSubscriptionRequest* request,
                                      v1::CreateSubscriptionResponse* response) {
  const auto start = StartAskedFor(*request, clock_.Now());
  if (EndsWithError(reply, start.status())) return;
  if (request->topic().starts_with(index::kRetryPrefix)) {
    EndsWithError(reply, absl::InvalidArgumentError(absl::StrCat("topic '", request->topic(),
                                                                 "' holds retries, which their group reads anyway")));
    return;
  }
  const auto answer = [this, reply, response](const absl::StatusOr<SubscriptionDefinition>& stored) {
    if (EndsWithError(reply, stored.status())) return;
    if (stored->removed && EndsWithError(reply, absl::AbortedError("it was deleted at the same time; try again")))
      return;
    *response->mutable_subscription() = SubscriptionProto(*stored);
    view_.DescribeGroup(stored->group, AnswerOnceConfirmed(reply, response));
  };
  WithStored(definitions_, reply, request->group(), request->topic(), [=, this](SubscriptionAsStored found) {
    SubscriptionDefinition& wanted = found.subscription;
    if (request->undelete()) {
      response->set_created(true);
      return BringBack(definitions_, wanted, clock_.Now(), answer);
    }
    const bool was_look = std::exchange(wanted.is_look, false);
    if (!std::exchange(wanted.removed, false))
      return was_look ? definitions_.PutSubscription(wanted, answer) : answer(wanted);
    wanted.remains.reset();
    wanted.created = absl::UnixEpoch();
    wanted.origin = index::SubscriptionOrigin::kOperator;
    wanted.start = start->value_or(index::StartOfSubscription(found.group));
    response->set_created(true);
    definitions_.PutSubscription(wanted, answer);
  });
}

void AdminHandler::SetSubscriptionFilters(common::UnaryCall* reply, const v1::SetSubscriptionFiltersRequest* request,
                                          v1::SetSubscriptionFiltersResponse* response) {
  const absl::StatusOr<Filters> filters = FiltersAskedFor(*request);
  if (EndsWithError(reply, filters.status())) return;
  const auto answer = [this, reply, response](const absl::StatusOr<SubscriptionDefinition>& stored) {
    if (EndsWithError(reply, stored.status())) return;
    *response->mutable_subscription() = SubscriptionProto(*stored);
    view_.DescribeGroup(stored->group, AnswerOnceConfirmed(reply, response));
  };
  WithStored(definitions_, reply, request->group(), request->topic(), [=, this](const SubscriptionAsStored& found) {
    if (found.group.mode == index::ConsumeMode::kBroadcast) {
      return answer(absl::FailedPreconditionError(
          absl::StrCat("in the broadcast group '", found.group.name, "', each client has a filter of its own")));
    }
    if (found.selects_channels && !filters->empty()) {
      return answer(absl::FailedPreconditionError(
          absl::StrCat("the members of group '", found.group.name, "' get whole channels of the lite topic '",
                       request->topic(), "'; filters need a group with --channels all")));
    }
    if (request->only_if_different() && !found.subscription.removed && HasDeclared(found.subscription, *filters))
      return answer(found.subscription);
    ReplaceFilters(definitions_, found.subscription, *filters, clock_.Now(), answer);
  });
}

void AdminHandler::DeleteSubscription(common::UnaryCall* reply, const v1::DeleteSubscriptionRequest* request,
                                      v1::DeleteSubscriptionResponse* response) {
  const auto answer = [this, reply, response](const absl::StatusOr<SubscriptionDefinition>& stored) {
    if (EndsWithError(reply, stored.status())) return;
    if (stored->remains) *response->mutable_kept_until() = v2edge::ToProto(stored->remains->kept_until);
    view_.DescribeGroup(stored->group, AnswerOnceConfirmed(reply, response));
  };
  WithStored(definitions_, reply, request->group(), request->topic(), [this, answer](SubscriptionAsStored found) {
    SubscriptionDefinition& gone = found.subscription;
    if (std::exchange(gone.removed, true)) return answer(NoSubscription(gone));
    gone.filters.clear();
    gone.filters_set = absl::UnixEpoch();
    gone.version = index::kAnyVersion;
    definitions_.PutSubscription(gone, answer);
  });
}

void AdminHandler::ListSubscriptions(common::UnaryCall* reply, const v1::ListSubscriptionsRequest* request,
                                     v1::ListSubscriptionsResponse* response) {
  const absl::StatusOr<index::SubscriptionPage> page = PageAskedFor(*request);
  if (EndsWithError(reply, page.status())) return;
  const auto answer = [this, reply, request, response](const SubscriptionRows& rows) {
    if (EndsWithError(reply, rows.status())) return;
    request->deleted() ? AddDeleted(*rows, request->topic(), clock_.Now(), *response)
                       : AddLive(*rows, request->topic(), *response);
    if (!rows->empty()) response->set_next_page(absl::StrCat(rows->back().topic_id, ":", rows->back().group));
    reply->Finish(grpc::Status::OK);
  };
  const std::optional<Team> team = Team::OfViewer(reply->context().caller());
  team ? ListOfTeam(definitions_, *team, *page, answer) : definitions_.ListSubscriptions(*page, answer);
}

}  // namespace fulmar::admin
