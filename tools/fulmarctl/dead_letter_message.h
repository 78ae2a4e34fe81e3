#ifndef FULMAR_TOOLS_FULMARCTL_DEAD_LETTER_MESSAGE_H_
#define FULMAR_TOOLS_FULMARCTL_DEAD_LETTER_MESSAGE_H_

#include <string>

#include "tools/fulmarctl/session.h"

// From a dead letter to the message that `dlq redrive` sends.
namespace fulmar::ctl {

// The whole name of the topic that it came from; empty: it does not say.
std::string OriginOf(const v2::Message& dead);
// How often it was sent again before.
int RedrivesOf(const v2::Message& dead);

// Without the properties that the server, the mirror and the archive have added. `target` is a queue of the topic `to`.
// The caller has to commit a message of type TRANSACTION.
v2::Message RedriveOf(const v2::Message& dead, const std::string& to, const v2::MessageQueue& target);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_DEAD_LETTER_MESSAGE_H_
