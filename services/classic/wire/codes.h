#ifndef FULMAR_CLASSIC_CODES_H_
#define FULMAR_CLASSIC_CODES_H_

#include <cstdint>

namespace fulmar::classic {

// Numbers of the remoting protocol, under its own names. What a client asks for:
enum RequestCode : int32_t {
  kSendMessage = 10,
  kPullMessage = 11,
  kQueryMessage = 12,
  kQueryConsumerOffset = 14,
  kUpdateConsumerOffset = 15,
  kUpdateAndCreateTopic = 17,
  kGetAllTopicConfig = 21,
  kGetBrokerRuntimeInfo = 28,
  kSearchOffsetByTimestamp = 29,
  kGetMaxOffset = 30,
  kGetMinOffset = 31,
  kGetEarliestMessageStoreTime = 32,
  kViewMessageById = 33,
  kHeartBeat = 34,
  kUnregisterClient = 35,
  kConsumerSendMessageBack = 36,
  kEndTransaction = 37,
  kGetConsumerListByGroup = 38,
  kLockBatchMessageQueue = 41,
  kUnlockBatchMessageQueue = 42,
  kGetAllConsumerOffset = 43,
  kCheckClientConfig = 46,
  kPutKvConfig = 100,
  kGetKvConfig = 101,
  kDeleteKvConfig = 102,
  kGetRouteInfoByTopic = 105,
  kGetBrokerClusterInfo = 106,
  kUpdateAndCreateSubscriptionGroup = 200,
  kGetAllSubscriptionGroupConfig = 201,
  kGetTopicStatsInfo = 202,
  kGetConsumerConnectionList = 203,
  kGetProducerConnectionList = 204,
  kGetAllTopicListFromNameServer = 206,
  kDeleteSubscriptionGroup = 207,
  kGetConsumeStats = 208,
  kDeleteTopicInBroker = 215,
  kDeleteTopicInNameServer = 216,
  kInvokeBrokerToResetOffset = 222,
  kGetTopicsByCluster = 224,
  kQueryTopicConsumeByWho = 300,
  kSendMessageV2 = 310,
  kSendBatchMessage = 320,
  kSendReplyMessage = 324,
  kSendReplyMessageV2 = 325,
  kGetTopicConfig = 351,
  kGetSubscriptionGroupConfig = 352,
  kLitePullMessage = 361,
  kRecallMessage = 370,
  kQueryAssignment = 400,
  // Our own (copy_calls.h):
  kStoreCopies = 31001,
  kListOrigins = 31002,
  // What the server asks of a client, on the client's connection:
  kCheckTransactionState = 39,
  kNotifyConsumerIdsChanged = 40,
  kResetConsumerClientOffset = 220,
  kPushReplyMessageToClient = 326,
};

enum AnswerCode : int32_t {
  kSuccess = 0,
  kSystemError = 1,
  kSystemBusy = 2,
  kRequestCodeNotSupported = 3,
  kMessageIllegal = 13,
  kServiceNotAvailable = 14,
  kNoPermission = 16,
  kTopicNotExist = 17,
  kPullNotFound = 19,
  kPullRetryImmediately = 20,
  kPullOffsetMoved = 21,
  kQueryNotFound = 22,
  kSubscriptionParseFailed = 23,
  kSubscriptionNotExist = 24,
  kInvalidParameter = 29,
  kConsumerNotOnline = 206,
  kIllegalOperation = 604,
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CODES_H_
