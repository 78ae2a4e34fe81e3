#ifndef FULMAR_CLASSIC_ANSWER_H_
#define FULMAR_CLASSIC_ANSWER_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/classic/wire/codes.h"
#include "services/classic/wire/fields.h"

namespace fulmar::classic {

// What a handler answers; the rest of the frame follows from the request.
struct Answer {
  int32_t code = kSuccess;  // AnswerCode
  std::string remark;       // for people, with every code that is an error
  Fields fields;
  std::string body;
};

// Once, on the loop, maybe inside the handler. Of a one-way request it goes nowhere.
using Reply = absl::AnyInvocable<void(Answer) &&>;

// The protocol's code for an error of the core. Clients repeat a refused send elsewhere for some codes and tell the
// application of others, so what may work a moment later is kServiceNotAvailable or kSystemBusy, and what cannot work
// is kMessageIllegal or kInvalidParameter.
Answer ErrorAnswer(const absl::Status& status);

// The protocol's name of an AnswerCode, or "OTHER".
std::string_view NameOfAnswer(int32_t code);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ANSWER_H_
