#ifndef FULMAR_CLASSIC_SESSION_H_
#define FULMAR_CLASSIC_SESSION_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/api/shard.h"
#include "services/classic/base/client_facts.h"
#include "services/classic/wire/frame.h"
#include "services/classic/wire/heartbeat.h"
#include "services/classic/wire/host.h"
#include "services/common/security/access_control.h"
#include "services/common/threads/executor.h"

namespace fulmar::classic {

// One connection of a client, as the handlers see it: who is there, and the way to ask him something.
//
// Handlers may keep it as long as they like; once the connection has ended, requests to it go nowhere.
// Borrows: the loop, which outlives it. Threads: the loop's. Other threads use a Contact.
class Session : public ClientFacts, public std::enable_shared_from_this<Session> {
 public:
  // Puts a frame on the connection.
  using Write = std::function<void(Frame)>;
  using Asked = absl::AnyInvocable<void(absl::StatusOr<Frame>) &&>;

  Session(Host peer, Host local, common::Executor& loop, Write write);

  common::Executor& loop() const { return loop_; }
  // A registry stands between, which finds the leader: the client knows no other address.
  bool is_passed_on() const { return is_passed_on_; }
  void SetPassedOn() { is_passed_on_ = true; }
  bool is_tls() const { return is_tls_; }
  void SetTls() { is_tls_ = true; }
  // It has asked for the list of brokers or topics, which producers and consumers never do.
  bool is_tool() const { return is_tool_; }
  void SetTool() { is_tool_ = true; }

  broker::ClientRef client() const { return {.client_id = client_id()}; }
  void Take(Heartbeat heartbeat);
  // Memory that is kept for this client between its requests: some of it has `now` bytes instead of `before`.
  void CountKept(size_t now, size_t before) { kept_bytes_ += now - before; }
  size_t kept_bytes() const { return kept_bytes_; }
  // The client has left these groups; either may be empty.
  void Leave(std::string_view producer_group, std::string_view consumer_group);

  void SetCaller(security::Caller caller) { caller_ = std::move(caller); }

  // Requests of the server to this client. Number, form, language and version are set here.
  void Tell(Frame request);  // without an answer
  // `done` runs once on the loop, never inside the call. Errors: DeadlineExceeded, Unavailable (the connection has
  // ended).
  void Ask(Frame request, absl::Duration timeout, Asked done);

  // Closes the connection, in a task of its own. Whoever owns the connection says how.
  void Disconnect() {
    loop_.Post([self = shared_from_this()] {
      if (!self->has_ended() && self->close_ != nullptr) self->close_();
    });
  }
  void DisconnectBy(std::function<void()> close) { close_ = std::move(close); }

  // `react` runs on the loop when the connection ends; at once if it has ended.
  void OnEnd(absl::AnyInvocable<void() &&> react);
  bool has_ended() const { return write_ == nullptr; }

  // What waits for its turn on behalf of this connection, and goes with it.
  void Keep(std::shared_ptr<void> waiting) { waiting_.insert(std::move(waiting)); }
  void Drop(const std::shared_ptr<void>& waiting) { waiting_.erase(waiting); }
  // For GuessTurns, which slow down who guesses secrets.
  bool& is_doubtful() { return is_doubtful_; }

  // Puts an answer on the connection, if it is still there.
  void Answer(Frame answer) {
    if (!has_ended()) write_(std::move(answer));
  }

  // For the connection:
  void TakeForm(const Frame& request) {
    form_ = request.form;
    language_ = request.language;
    version_ = request.version;
  }
  void TakeAnswer(Frame answer);
  void End();

 private:
  struct Question {
    Asked done;
    common::Executor::TimerId timer;
  };
  void Finish(int32_t opaque, absl::StatusOr<Frame> answer);

  common::Executor& loop_;
  Write write_;  // null: ended
  std::function<void()> close_;
  size_t heartbeat_bytes_ = 0, kept_bytes_ = 0;
  HeaderForm form_ = HeaderForm::kJson;  // of the client's last request; C++ clients understand only their own
  int32_t last_opaque_ = 0;
  bool is_doubtful_ = false;
  bool is_passed_on_ = false;
  bool is_tls_ = false;
  bool is_tool_ = false;
  absl::btree_set<std::shared_ptr<void>> waiting_;
  absl::btree_map<int32_t, Question> questions_;
  std::vector<absl::AnyInvocable<void() &&>> at_end_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_SESSION_H_
