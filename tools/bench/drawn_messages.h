#ifndef FULMAR_TOOLS_BENCH_DRAWN_MESSAGES_H_
#define FULMAR_TOOLS_BENCH_DRAWN_MESSAGES_H_

#include <cstdint>
#include <string>

#include "fulmar/client/message.h"

namespace fulmar::bench {

struct DrawOptions {
  uint64_t seed = 1;
  std::string topic;
  std::string type = "normal";  // as that of a topic
  int body_bytes = 200;         // the mean
  int64_t message_groups = 0;   // or channels; 0: each message has its own
  int64_t keys = 0;             // 0: messages have no key
  int64_t tenants = 0;          // the values of the property "tenant"; 0: messages do not have it
  bool properties = false;
  int64_t delay_ms = 100;     // from the moment when a delayed message is drawn
  int64_t due_at_ms = 0;      // since 1970; unless it is 0, it counts instead
  int64_t due_within_ms = 1;  // Each message is due at a drawn one of so many milliseconds from `due_at_ms` on.
};

// Messages that depend only on the options and on their number. Most bodies are shorter than the mean, and a few are
// three times as long. With `properties`, message N has the tag "tag-L" and the properties n = N and lot = L, where L
// is N modulo 1,000. So a filter takes a number of them that is known. Threads: any.
class DrawnMessages {
 public:
  explicit DrawnMessages(DrawOptions options);
  client::Message operator[](int64_t number) const;

 private:
  const DrawOptions options_;
  std::string text_;  // Each body is a piece of this text.
};

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_DRAWN_MESSAGES_H_
