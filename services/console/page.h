#ifndef FULMAR_CONSOLE_PAGE_H_
#define FULMAR_CONSOLE_PAGE_H_

#include <string>
#include <vector>

#include "services/common/system/random.h"
#include "services/http1/http_message.h"

namespace fulmar::console {

// Answers a GET with one of the page's files. They hold no data of the cluster, so they need no login.
// `peers`: the other origins that the page may call.
http1::Response ServePage(const http1::RequestHead& head, const std::vector<std::string>& peers,
                          common::Random& random);

}  // namespace fulmar::console

#endif  // FULMAR_CONSOLE_PAGE_H_
