#include "services/classic/request_metrics.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <string_view>

#include "services/classic/base/answer.h"
#include "services/classic/wire/codes.h"

namespace fulmar::classic {
namespace {

struct CodeName {
  int32_t code;
  std::string_view name;
};

constexpr int32_t kOneWay = -1, kOther = -2;

constexpr CodeName kRequests[] = {
    {kSendMessage, "SEND_MESSAGE"},
    {kPullMessage, "PULL_MESSAGE"},
    {kQueryMessage, "QUERY_MESSAGE"},
    {kQueryConsumerOffset, "QUERY_CONSUMER_OFFSET"},
    {kUpdateConsumerOffset, "UPDATE_CONSUMER_OFFSET"},
    {kUpdateAndCreateTopic, "UPDATE_AND_CREATE_TOPIC"},
    {kUpdateAndCreateTopicList, "UPDATE_AND_CREATE_TOPIC_LIST"},
    {kGetAllTopicConfig, "GET_ALL_TOPIC_CONFIG"},
    {kGetBrokerConfig, "GET_BROKER_CONFIG"},
    {kGetBrokerRuntimeInfo, "GET_BROKER_RUNTIME_INFO"},
    {kSearchOffsetByTimestamp, "SEARCH_OFFSET_BY_TIMESTAMP"},
    {kGetMaxOffset, "GET_MAX_OFFSET"},
    {kGetMinOffset, "GET_MIN_OFFSET"},
    {kGetEarliestMessageStoreTime, "GET_EARLIEST_MSG_STORETIME"},
    {kViewMessageById, "VIEW_MESSAGE_BY_ID"},
    {kHeartBeat, "HEART_BEAT"},
    {kUnregisterClient, "UNREGISTER_CLIENT"},
    {kConsumerSendMessageBack, "CONSUMER_SEND_MSG_BACK"},
    {kEndTransaction, "END_TRANSACTION"},
    {kGetConsumerListByGroup, "GET_CONSUMER_LIST_BY_GROUP"},
    {kLockBatchMessageQueue, "LOCK_BATCH_MQ"},
    {kUnlockBatchMessageQueue, "UNLOCK_BATCH_MQ"},
    {kCheckClientConfig, "CHECK_CLIENT_CONFIG"},
    {kPutKvConfig, "PUT_KV_CONFIG"},
    {kGetKvConfig, "GET_KV_CONFIG"},
    {kDeleteKvConfig, "DELETE_KV_CONFIG"},
    {kGetRouteInfoByTopic, "GET_ROUTEINFO_BY_TOPIC"},
    {kGetBrokerClusterInfo, "GET_BROKER_CLUSTER_INFO"},
    {kUpdateAndCreateSubscriptionGroup, "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP"},
    {kGetAllSubscriptionGroupConfig, "GET_ALL_SUBSCRIPTIONGROUP_CONFIG"},
    {kGetTopicStatsInfo, "GET_TOPIC_STATS_INFO"},
    {kGetConsumerConnectionList, "GET_CONSUMER_CONNECTION_LIST"},
    {kGetProducerConnectionList, "GET_PRODUCER_CONNECTION_LIST"},
    {kGetAllTopicListFromNameServer, "GET_ALL_TOPIC_LIST_FROM_NAMESERVER"},
    {kDeleteSubscriptionGroup, "DELETE_SUBSCRIPTIONGROUP"},
    {kGetConsumeStats, "GET_CONSUME_STATS"},
    {kDeleteTopicInBroker, "DELETE_TOPIC_IN_BROKER"},
    {kDeleteTopicInNameServer, "DELETE_TOPIC_IN_NAMESRV"},
    {kInvokeBrokerToResetOffset, "INVOKE_BROKER_TO_RESET_OFFSET"},
    {kGetTopicsByCluster, "GET_TOPICS_BY_CLUSTER"},
    {kUpdateAndCreateSubscriptionGroupList, "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST"},
    {kQueryTopicConsumeByWho, "QUERY_TOPIC_CONSUME_BY_WHO"},
    {kGetSystemTopicListFromNameServer, "GET_SYSTEM_TOPIC_LIST_FROM_NS"},
    {kGetSystemTopicListFromBroker, "GET_SYSTEM_TOPIC_LIST_FROM_BROKER"},
    {kGetConsumerRunningInfo, "GET_CONSUMER_RUNNING_INFO"},
    {kConsumeMessageDirectly, "CONSUME_MESSAGE_DIRECTLY"},
    {kSendMessageV2, "SEND_MESSAGE_V2"},
    {kViewBrokerStatsData, "VIEW_BROKER_STATS_DATA"},
    {kGetBrokerConsumeStats, "GET_BROKER_CONSUME_STATS"},
    {kSendBatchMessage, "SEND_BATCH_MESSAGE"},
    {kSendReplyMessage, "SEND_REPLY_MESSAGE"},
    {kSendReplyMessageV2, "SEND_REPLY_MESSAGE_V2"},
    {kGetAllProducerInfo, "GET_ALL_PRODUCER_INFO"},
    {kGetTopicConfig, "GET_TOPIC_CONFIG"},
    {kGetSubscriptionGroupConfig, "GET_SUBSCRIPTIONGROUP_CONFIG"},
    {kLitePullMessage, "LITE_PULL_MESSAGE"},
    {kRecallMessage, "RECALL_MESSAGE"},
    {kQueryAssignment, "QUERY_ASSIGNMENT"},
    {kSetMessageRequestMode, "SET_MESSAGE_REQUEST_MODE"},
    {kUpdateAndCreateStaticTopic, "UPDATE_AND_CREATE_STATIC_TOPIC"},
    {kPopMessage, "POP_MESSAGE"},
    {kAckMessage, "ACK_MESSAGE"},
    {kChangeInvisibleTime, "CHANGE_MESSAGE_INVISIBLETIME"},
    {kStoreCopies, "STORE_COPIES"},
    {kListOrigins, "LIST_ORIGINS"},
    {kEndConsumedCopies, "END_CONSUMED_COPIES"},
};

template <size_t kSize>
const CodeName* Find(const CodeName (&names)[kSize], int32_t code) {
  const auto* const found =
      std::find_if(std::begin(names), std::end(names), [code](const CodeName& each) { return each.code == code; });
  return found == std::end(names) ? nullptr : found;
}

template <size_t kSize>
std::string NameOf(const CodeName (&names)[kSize], int32_t code) {
  const CodeName* const found = Find(names, code);
  return found == nullptr ? "OTHER" : std::string(found->name);
}

int32_t Known(int32_t request) { return Find(kRequests, request) == nullptr ? kOther : request; }

}  // namespace

void RequestMetrics::Answered(int32_t request, int32_t answer, absl::Duration took) {
  Series& series = SeriesOf(request, answer);
  if (series.duration == nullptr) series.duration = &DurationOf(request);
  series.requests->Add();
  series.duration->Observe(took);
}

void RequestMetrics::CameOneWay(int32_t request) { SeriesOf(request, kOneWay).requests->Add(); }

RequestMetrics::Series& RequestMetrics::SeriesOf(int32_t request, int32_t answer) {
  if (const auto found = series_.find(std::pair(request, answer)); found != series_.end()) return found->second;
  Series& series = series_[{Known(request), answer}];
  if (series.requests == nullptr) {
    series.requests = &metrics_.AddCounter(
        "fulmar_classic_requests_total", "Requests of classic clients, by the protocol's names of request and answer",
        {{"request", NameOf(kRequests, request)},
         {"code", std::string(answer == kOneWay ? "ONE_WAY" : NameOfAnswer(answer))}});
  }
  return series;
}

common::Histogram& RequestMetrics::DurationOf(int32_t request) {
  common::Histogram*& duration = durations_[Known(request)];
  if (duration == nullptr) {
    duration = &metrics_.AddHistogram("fulmar_classic_request_duration_seconds",
                                      "Time from a request of a classic client to its answer", common::LatencyBuckets(),
                                      {{"request", NameOf(kRequests, request)}});
  }
  return *duration;
}

}  // namespace fulmar::classic
