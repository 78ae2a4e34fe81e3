#include "services/client/protocol/rpc.h"

#include <google/protobuf/message_lite.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/proto_buffer_reader.h>

#include <atomic>
#include <charconv>
#include <deque>
#include <memory>
#include <utility>

#include "services/client/base/status_fields.h"
#include "services/common/base/error_fields.h"

namespace fulmar::client::internal {
namespace {

// Keeps bytes that gRPC has borrowed, until any of its threads gives them back.
class Loan {
 public:
  static grpc::Slice SliceOf(std::shared_ptr<char> begin, size_t bytes) {
    auto* const loan = new Loan;
    loan->begin_ = std::move(begin);
    grpc::Slice slice(loan->begin_.get(), bytes, &End, loan);
    loan->self_.store(loan, std::memory_order_release);
    return slice;
  }

 private:
  static void End(void* loan) { delete static_cast<Loan*>(loan)->self_.load(std::memory_order_acquire); }

  std::shared_ptr<char> begin_;
  // gRPC orders the two threads itself, but a thread sanitizer cannot see that in a library that was built without it.
  std::atomic<Loan*> self_ = nullptr;
};

grpc::ByteBuffer BufferOf(Request request) {
  std::vector<grpc::Slice> slices;
  slices.reserve(1 + request.rest.size());
  const auto head = std::make_shared<std::string>(std::move(request.head));
  slices.push_back(Loan::SliceOf({head, head->data()}, head->size()));
  for (Request::Piece& piece : request.rest) slices.push_back(Loan::SliceOf(std::move(piece.begin), piece.bytes));
  return grpc::ByteBuffer(slices.data(), slices.size());
}

Input TakeInput(grpc::ByteBuffer& answer) {
  struct Owner {
    grpc::ByteBuffer bytes;
    std::optional<grpc::ProtoBufferReader> reader;
  };
  const auto owner = std::make_shared<Owner>();
  owner->bytes.Swap(&answer);
  return {{owner, &owner->reader.emplace(&owner->bytes)}, static_cast<int>(owner->bytes.Length())};
}

bool Parse(grpc::ByteBuffer& bytes, Rpc::Proto& message) {
  grpc::ProtoBufferReader reader(&bytes);
  return reader.status().ok() && message.ParseFromZeroCopyStream(&reader);
}

}  // namespace

class Rpc::Call : public Loop::Operation {
 public:
  virtual void Begin(grpc::GenericStub& stub, const grpc::ByteBuffer& request) = 0;
  void* tag() { return static_cast<Loop::Operation*>(this); }

  Rpc* rpc = nullptr;
  CallId id = 0;
  std::string address, method;
  Duration timeout{};
  DoneStatus done;
  grpc::ClientContext context;
  grpc::ByteBuffer answer;
  grpc::Status status;
  std::string error_fields;
  int protocol_code = 0;
  Status cancelled;  // why
  bool unreadable = false;
};

class Rpc::UnaryCall final : public Call {
 public:
  explicit UnaryCall(Proto& response) : response_(response) {}

  void Begin(grpc::GenericStub& stub, const grpc::ByteBuffer& request) override {
    reader_ = stub.PrepareUnaryCall(&context, method, request, rpc->loop_.queue());
    reader_->StartCall();
    reader_->Finish(&answer, &status, tag());
  }

  void Continue(bool) override {
    unreadable = status.ok() && !Parse(answer, response_);
    rpc->End(id);
  }

 private:
  Proto& response_;
  std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader_;
};

// One read and one write can be under way. The call ends when it has its status, and no write is.
class Rpc::StreamCall final : public Call {
 public:
  StreamCall(Writes writes, OnPart on_part) : writes_(writes), on_part_(std::move(on_part)) {}

  void Begin(grpc::GenericStub& stub, const grpc::ByteBuffer& request) override {
    context.set_initial_metadata_corked(true);  // the headers leave with the request, and the start has no completion
    stream_ = stub.PrepareCall(&context, method, rpc->loop_.queue());
    stream_->StartCall(nullptr);
    writes_ == Writes::kEnd ? stream_->WriteLast(request, {}, &written_) : stream_->Write(request, &written_);
    stream_->Read(&answer, tag());
  }

  // None: the end of the requests.
  void Write(std::optional<Request> request) {
    if (writes_ == Writes::kEnd) return;
    if (!request) writes_ = Writes::kEnd;
    unwritten_.push_back(std::move(request));
    if (!is_writing_) WriteNext();
  }

  void Continue(bool ok) override {
    if (is_finishing_) return OnStatus();
    if (ok && TakePart()) return stream_->Read(&answer, tag());
    is_finishing_ = true;
    DropWrites();
    stream_->Finish(&status, tag());
  }

 private:
  struct Written final : Loop::Operation {
    explicit Written(StreamCall& of) : call(of) {}
    void Continue(bool ok) override { call.OnWritten(ok); }
    StreamCall& call;
  };

  bool TakePart() {
    unreadable = !on_part_(TakeInput(answer));
    if (unreadable) context.TryCancel();
    return !unreadable;
  }

  void WriteNext() {
    is_writing_ = !unwritten_.empty();
    if (!is_writing_) return;
    std::optional<Request>& next = unwritten_.front();
    next ? stream_->Write(BufferOf(*std::move(next)), &written_) : stream_->WritesDone(&written_);
    unwritten_.pop_front();
  }

  void DropWrites() {
    writes_ = Writes::kEnd;
    unwritten_.clear();
  }

  void OnWritten(bool ok) {
    if (!ok) DropWrites();  // the read ends too, and the status says why
    has_status_ ? rpc->End(id) : WriteNext();
  }

  void OnStatus() {
    has_status_ = true;
    const auto& trailers = context.GetServerTrailingMetadata();
    if (const auto code = trailers.find("fulmar-v2-code"); code != trailers.end() && !status.ok())
      std::from_chars(code->second.begin(), code->second.end(), protocol_code);
    if (const auto reason = trailers.find(kReasonTrailer); reason != trailers.end())
      error_fields.assign(reason->second.begin(), reason->second.end());
    is_writing_ ? context.TryCancel() : rpc->End(id);
  }

  Writes writes_;
  const OnPart on_part_;
  Written written_{*this};
  std::deque<std::optional<Request>> unwritten_;
  bool is_writing_ = true, is_finishing_ = false, has_status_ = false;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
};

Rpc::Rpc(Dialer dialer) : dialer_(std::move(dialer)) {}
Rpc::~Rpc() { Stop(); }

CallId Rpc::Unary(const CallOptions& options, const std::string& method, const Proto& request, Proto& response,
                  DoneStatus done) {
  return Unary(options, method, request.SerializeAsString(), response, std::move(done));
}

CallId Rpc::Unary(const CallOptions& options, const std::string& method, std::string request, Proto& response,
                  DoneStatus done) {
  return Start(std::make_unique<UnaryCall>(response), options, method, {std::move(request)}, std::move(done));
}

CallId Rpc::Stream(const CallOptions& options, const std::string& method, const Proto& request, Writes writes,
                   Proto& part, Task on_part, DoneStatus done) {
  OnPart take = [&part, on_part = std::move(on_part)](const Input& input) {
    if (!part.ParseFromZeroCopyStream(input.stream.get())) return false;
    on_part();
    return true;
  };
  return Start(std::make_unique<StreamCall>(writes, std::move(take)), options, method, {request.SerializeAsString()},
               std::move(done));
}

CallId Rpc::Open(const CallOptions& options, const std::string& method, Request first_request, OnPart on_part,
                 DoneStatus done) {
  return Start(std::make_unique<StreamCall>(Writes::kStayOpen, std::move(on_part)), options, method,
               std::move(first_request), std::move(done));
}

void Rpc::Write(CallId id, Request request) {
  if (!closed_) static_cast<StreamCall&>(*calls_.at(id)).Write(std::move(request));
}

void Rpc::EndWrites(CallId id) {
  if (!closed_) static_cast<StreamCall&>(*calls_.at(id)).Write(std::nullopt);
}

CallId Rpc::Start(std::unique_ptr<Call> call, const CallOptions& options, const std::string& method, Request request,
                  DoneStatus done) {
  const CallId id = ++last_call_;
  if (closed_) {
    loop_.Post([done = std::move(done)] { done(Closed()); });
    return id;
  }
  call->rpc = this;
  call->id = id;
  call->address = options.address;
  call->method = method;
  call->timeout = options.timeout.value_or(dialer_.options().request_timeout);
  call->done = std::move(done);
  dialer_.Prepare(call->context, call->timeout, options.client_id);
  call->cancelled = dialer_.SignAsProvided(call->context);
  if (!call->cancelled.ok()) call->context.TryCancel();
  if (!options.shard.empty() && FitsHeader(options.shard)) call->context.AddMetadata("x-fulmar-shard", options.shard);
  std::shared_ptr<grpc::Channel>& channel = channels_[{options.address, options.connection}];
  if (channel == nullptr) channel = dialer_.Dial(options.address);
  grpc::GenericStub stub(channel);
  call->Begin(stub, BufferOf(std::move(request)));
  calls_.emplace(id, std::move(call));
  return id;
}

void Rpc::End(CallId id) {
  const std::unique_ptr<Call> call = std::move(calls_.extract(id).mapped());
  Status status = dialer_.Explain(call->status, call->address, call->timeout);
  if (call->protocol_code > 0) {
    status = StatusFields::With({status.code(), call->status.error_message(), call->protocol_code},
                                DecodeErrorFields(call->error_fields));
  }
  if (!call->cancelled.ok() && !status.ok()) status = call->cancelled;
  if (call->unreadable) status = {Code::kInternal, "the answer of " + call->address + " cannot be read"};
  call->done(status);
  if (closed_ && calls_.empty()) idle_.Set();
}

void Rpc::Cancel(CallId id, Status why) {
  const auto found = calls_.find(id);
  if (found == calls_.end() || !found->second->cancelled.ok()) return;
  found->second->cancelled = std::move(why);
  found->second->context.TryCancel();
}

void Rpc::Expire(CallId id, Duration waited) {
  const grpc::Status silence(grpc::StatusCode::DEADLINE_EXCEEDED, "Deadline Exceeded");
  if (const auto found = calls_.find(id); found != calls_.end())
    Cancel(id, dialer_.Explain(silence, found->second->address, waited));
}

void Rpc::Close() {
  closed_ = true;
  for (const auto& [id, call] : calls_) Cancel(id);
  channels_.clear();
  if (calls_.empty()) idle_.Set();
}

void Rpc::Stop() {
  loop_.Post([this] { Close(); });
  idle_.Wait();
  loop_.Stop();
}

}  // namespace fulmar::client::internal
