// The part of AdminHandler that creates, deletes and lists subscriptions.
#include "services/admin/subscription_handler.h"

#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/admin/admin_handler.h"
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
    one.mutable_shards()->Add(filter.shards.begin(), filter.shards.end());
  }
  return out;
}

// Nullopt: as the group says.
absl::StatusOr<std::optional<absl::Time>> StartAskedFor(const v1::CreateSubscriptionRequest& request, absl::Time now) {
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

// What a call is about. Without a stored subscription, `subscription` is a removed one.
struct SubscriptionAsStored {
  index::GroupDefinition group;
  SubscriptionDefinition subscription;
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
                              [reply, group, none, then](const SubscriptionRows& rows) {
                                if (EndsWithError(reply, rows.status())) return;
                                const bool is_stored = !rows->empty() && rows->front().id() == none.id();
                                then(SubscriptionAsStored{*group, is_stored ? rows->front() : none});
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
    if (!std::exchange(wanted.removed, false)) return answer(wanted);
    wanted.created = absl::UnixEpoch();
    wanted.origin = index::SubscriptionOrigin::kOperator;
    wanted.start = start->value_or(index::StartOfSubscription(found.group));
    response->set_created(true);
    definitions_.PutSubscription(wanted, answer);
  });
}

void AdminHandler::DeleteSubscription(common::UnaryCall* reply, const v1::DeleteSubscriptionRequest* request,
                                      v1::DeleteSubscriptionResponse* response) {
  const auto answer = [this, reply, response](const absl::StatusOr<SubscriptionDefinition>& stored) {
    if (EndsWithError(reply, stored.status())) return;
    view_.DescribeGroup(stored->group, AnswerOnceConfirmed(reply, response));
  };
  WithStored(definitions_, reply, request->group(), request->topic(), [this, answer](SubscriptionAsStored found) {
    SubscriptionDefinition& gone = found.subscription;
    if (std::exchange(gone.removed, true)) {
      return answer(absl::NotFoundError(
          absl::StrCat("group '", gone.group, "' has no subscription to topic '", gone.topic, "'")));
    }
    gone.filters.clear();
    gone.version = index::kAnyVersion;
    definitions_.PutSubscription(gone, answer);
  });
}

void AdminHandler::ListSubscriptions(common::UnaryCall* reply, const v1::ListSubscriptionsRequest* request,
                                     v1::ListSubscriptionsResponse* response) {
  const absl::StatusOr<index::SubscriptionPage> page = PageAskedFor(*request);
  if (EndsWithError(reply, page.status())) return;
  definitions_.ListSubscriptions(*page, [reply, request, response](const SubscriptionRows& rows) {
    if (EndsWithError(reply, rows.status())) return;
    AddLive(*rows, request->topic(), *response);
    if (!rows->empty()) response->set_next_page(absl::StrCat(rows->back().topic_id, ":", rows->back().group));
    reply->Finish(grpc::Status::OK);
  });
}

}  // namespace fulmar::admin
