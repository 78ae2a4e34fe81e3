// Feeds bytes to everything that reads a request before its sender is known.
#include <cstddef>
#include <cstdint>
#include <string>

#include "services/http1/guards.h"
#include "services/http1/logins.h"
#include "services/http1/request_reader.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace http1 = fulmar::http1;
  static const http1::Guards guards = *http1::Guards::Create("https://ops.example.com/fulmar/", {"127.0.0.0/8"});
  std::string input(reinterpret_cast<const char*>(data), size);
  http1::RequestReader reader;
  if (reader.ReadHead(input) != http1::RequestReader::Result::kDone) return 0;
  http1::RequestHead head = reader.Head();
  head.peer = "127.0.0.1";
  guards.Check(head).IgnoreError();
  guards.SenderOf(head);
  head.Parameter("message");
  http1::ParseCredentials(head.Header("authorization"));
  reader.ReadBody(input, 1024);
  return 0;
}
