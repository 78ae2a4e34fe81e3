#include "services/client/protocol/rpc.h"

#include <google/protobuf/message_lite.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/proto_buffer_reader.h>

#include <utility>

namespace fulmar::client::internal {
namespace {

grpc::ByteBuffer Encode(const Rpc::Proto& message) {
  grpc_slice bytes = grpc_slice_malloc(message.ByteSizeLong());
  message.SerializeWithCachedSizesToArray(GRPC_SLICE_START_PTR(bytes));
  const grpc::Slice slice(bytes, grpc::Slice::STEAL_REF);
  return grpc::ByteBuffer(&slice, 1);
}

bool Decode(grpc::ByteBuffer& bytes, Rpc::Proto& message) {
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
  bool cancelled = false, unreadable = false;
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
    unreadable = status.ok() && !Decode(answer, response_);
    rpc->End(id);
  }

 private:
  Proto& response_;
  std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader_;
};

class Rpc::StreamCall final : public Call {
 public:
  StreamCall(Writes writes, Proto& part, Task on_part) : writes_(writes), part_(part), on_part_(std::move(on_part)) {}

  void Begin(grpc::GenericStub& stub, const grpc::ByteBuffer& request) override {
    context.set_initial_metadata_corked(true);  // the headers leave with the request, and the start has no completion
    stream_ = stub.PrepareCall(&context, method, rpc->loop_.queue());
    stream_->StartCall(nullptr);
    writes_ == Writes::kEnd ? stream_->WriteLast(request, {}, tag()) : stream_->Write(request, tag());
  }

  void Continue(bool ok) override {
    if (step_ == Step::kFinishing) return rpc->End(id);
    // After a write that has failed, there may still be an answer that says why.
    if (std::exchange(step_, Step::kReading) == Step::kWriting || (ok && TakePart()))
      return stream_->Read(&answer, tag());
    step_ = Step::kFinishing;
    stream_->Finish(&status, tag());
  }

 private:
  enum class Step { kWriting, kReading, kFinishing };

  bool TakePart() {
    unreadable = !Decode(answer, part_);
    unreadable ? context.TryCancel() : on_part_();
    return !unreadable;
  }

  const Writes writes_;
  Proto& part_;
  const Task on_part_;
  Step step_ = Step::kWriting;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
};

Rpc::Rpc(Dialer dialer) : dialer_(std::move(dialer)) {}
Rpc::~Rpc() { Stop(); }

CallId Rpc::Unary(const CallOptions& options, const std::string& method, const Proto& request, Proto& response,
                  DoneStatus done) {
  return Start(std::make_unique<UnaryCall>(response), options, method, request, std::move(done));
}

CallId Rpc::Stream(const CallOptions& options, const std::string& method, const Proto& request, Writes writes,
                   Proto& part, Task on_part, DoneStatus done) {
  return Start(std::make_unique<StreamCall>(writes, part, std::move(on_part)), options, method, request,
               std::move(done));
}

CallId Rpc::Start(std::unique_ptr<Call> call, const CallOptions& options, const std::string& method,
                  const Proto& request, DoneStatus done) {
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
  if (!options.shard.empty() && FitsHeader(options.shard)) call->context.AddMetadata("x-fulmar-shard", options.shard);
  std::shared_ptr<grpc::Channel>& channel = channels_[options.address];
  if (channel == nullptr) channel = dialer_.Dial(options.address);
  grpc::GenericStub stub(channel);
  call->Begin(stub, Encode(request));
  calls_.emplace(id, std::move(call));
  return id;
}

void Rpc::End(CallId id) {
  const std::unique_ptr<Call> call = std::move(calls_.extract(id).mapped());
  Status status = dialer_.Explain(call->status, call->address, call->timeout);
  if (call->cancelled && !status.ok()) status = Closed();
  if (call->unreadable) status = {Code::kInternal, "the answer of " + call->address + " cannot be read"};
  call->done(status);
  if (closed_ && calls_.empty()) idle_.Set();
}

void Rpc::Cancel(CallId id) {
  const auto found = calls_.find(id);
  if (found != calls_.end() && !std::exchange(found->second->cancelled, true)) found->second->context.TryCancel();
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
