#ifndef FULMAR_CLASSIC_SIGNED_TEXT_H_
#define FULMAR_CLASSIC_SIGNED_TEXT_H_

#include <string>

#include "services/classic/wire/frame.h"

namespace fulmar::classic {

// What a client has signed: the values of all header fields but the signature, ordered by field name, then the body.
// Its field "Signature" is Base64(HMAC-SHA1(secret, this text)), and "AccessKey" says whose secret.
std::string SignedText(const Frame& request);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_SIGNED_TEXT_H_
