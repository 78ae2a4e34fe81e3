#include "services/classic/base/answer.h"

#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"

namespace fulmar::classic {
namespace {

AnswerCode CodeOf(const absl::Status& status) {
  switch (V2CodeOf(status)) {
    case kV2Ok:
      return kSuccess;
    case 40100:  // UNAUTHORIZED
    case 40300:  // FORBIDDEN
      return kNoPermission;
    case 40402:
      return kTopicNotExist;
    case 40403:
      return kSubscriptionNotExist;  // CONSUMER_GROUP_NOT_FOUND
    case 40400:                      // NOT_FOUND
    case 40401:                      // MESSAGE_NOT_FOUND
    case 40404:                      // OFFSET_NOT_FOUND
      return kQueryNotFound;
    case 40010:
      return kSubscriptionParseFailed;  // ILLEGAL_FILTER_EXPRESSION
    case 40004:                         // ILLEGAL_MESSAGE_TAG and what else makes a message one that is never taken
    case 40005:
    case 40006:
    case 40007:
    case 40009:
    case 40012:
    case 40014:
    case 40016:
    case 41300:
    case 41301:
    case 41302:
    case 43101:
      return kMessageIllegal;
    case 42900:
      return kSystemBusy;  // TOO_MANY_REQUESTS
    case 50100:            // NOT_IMPLEMENTED
    case 50500:            // UNSUPPORTED
      return kRequestCodeNotSupported;
    case 50002:  // HA_NOT_AVAILABLE and timeouts: another try may work
    case 50400:
    case 50401:
    case 50402:
      return kServiceNotAvailable;
    case 50001:
      return kSystemError;
    default:
      return kInvalidParameter;
  }
}

}  // namespace

std::string_view NameOfAnswer(int32_t code) {
  switch (code) {
    case kSuccess:
      return "SUCCESS";
    case kSystemError:
      return "SYSTEM_ERROR";
    case kSystemBusy:
      return "SYSTEM_BUSY";
    case kRequestCodeNotSupported:
      return "REQUEST_CODE_NOT_SUPPORTED";
    case kMessageIllegal:
      return "MESSAGE_ILLEGAL";
    case kServiceNotAvailable:
      return "SERVICE_NOT_AVAILABLE";
    case kNoPermission:
      return "NO_PERMISSION";
    case kTopicNotExist:
      return "TOPIC_NOT_EXIST";
    case kPullNotFound:
      return "PULL_NOT_FOUND";
    case kPullRetryImmediately:
      return "PULL_RETRY_IMMEDIATELY";
    case kPullOffsetMoved:
      return "PULL_OFFSET_MOVED";
    case kQueryNotFound:
      return "QUERY_NOT_FOUND";
    case kSubscriptionParseFailed:
      return "SUBSCRIPTION_PARSE_FAILED";
    case kSubscriptionNotExist:
      return "SUBSCRIPTION_NOT_EXIST";
    case kInvalidParameter:
      return "INVALID_PARAMETER";
    case kConsumerNotOnline:
      return "CONSUMER_NOT_ONLINE";
    case kPollingTimeout:
      return "POLLING_TIMEOUT";
    case kIllegalOperation:
      return "ILLEGAL_OPERATION";
    default:
      return "OTHER";
  }
}

Answer ErrorAnswer(const absl::Status& status) {
  Answer answer{.code = CodeOf(status), .remark = std::string(status.message()), .fields = {}, .body = {}};
  if (std::string fields = EncodeErrorFields(FieldsOf(status)); !fields.empty()) {
    answer.fields.Add(kReasonFieldOfClassic, std::move(fields));
  } else if (const auto only_classic = status.GetPayload(kReasonFieldOfClassic)) {
    answer.fields.Add(kReasonFieldOfClassic, std::string(*only_classic));
  }
  return answer;
}

}  // namespace fulmar::classic
