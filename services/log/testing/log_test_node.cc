#include "services/log/testing/log_test_node.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/log/format/coding.h"

namespace fulmar::log {
namespace {

// Longer than anything a test waits for takes on a disk without a latency hook.
constexpr absl::Duration kPatience = absl::Seconds(30);

}  // namespace

void RecordingMachine::Apply(const AppliedEntry& entry) {
  FULMAR_CHECK(!applying);
  applying = true;
  FULMAR_CHECK(applied.index.value == 0 || entry.index.value == applied.index.value + 1);
  for (const AppliedRecord& record : entry.records)
    records.push_back({entry.index, record.type, record.position, std::string(record.body.view()), entry.time});
  applied = {entry.index, entry.term, entry.end};
  applying = false;
}

void RecordingMachine::Forget(absl::AnyInvocable<void() &&> done) {
  ++forgotten;
  records.clear();
  applied = {};
  std::move(done)();
}

// The applied point, then the records; all numbers have eight bytes.
class RecordingMachine::Reader final : public StoreReader {
 public:
  explicit Reader(const RecordingMachine& machine) : records_(machine.records) {
    for (const int64_t number : {machine.applied.index.value, machine.applied.term.value, machine.applied.position.value}) Add(number);
  }
  absl::StatusOr<Rows> Next(size_t bytes) override {
    for (; next_ < records_.size() && rows_.size() < bytes; ++next_) {
      const Record& record = records_[next_];
      for (const int64_t number : {record.index.value, static_cast<int64_t>(record.type), record.position.value, absl::ToUnixMillis(record.time),
                                   static_cast<int64_t>(record.body.size())})
        Add(number);
      rows_ += record.body;
    }
    return Rows{std::exchange(rows_, {}), next_ == records_.size()};
  }

 private:
  void Add(int64_t number) {
    rows_.resize(rows_.size() + 8);
    Put(rows_.data() + rows_.size() - 8, number);
  }
  const std::vector<Record> records_;
  size_t next_ = 0;
  std::string rows_;
};

class RecordingMachine::Writer final : public StoreWriter {
 public:
  explicit Writer(RecordingMachine& machine) : machine_(machine) {}
  absl::Status Add(std::string_view rows) override {
    rows_ += rows;
    return absl::OkStatus();
  }
  absl::Status Finish() override {
    machine_.written_point_ = {{Take()}, {Take()}, {Take()}};
    machine_.written_.clear();
    while (at_ < rows_.size()) {
      Record record{.index = {Take()}, .type = static_cast<RecordType>(Take()), .position = {Take()}, .body = {}, .time = absl::FromUnixMillis(Take())};
      const size_t size = static_cast<size_t>(Take());
      record.body = rows_.substr(at_, size);
      at_ += size;
      machine_.written_.push_back(std::move(record));
    }
    return absl::OkStatus();
  }

 private:
  int64_t Take() {
    at_ += 8;
    return Get<int64_t>(rows_.data() + at_ - 8);
  }
  RecordingMachine& machine_;
  std::string rows_;
  size_t at_ = 0;
};

std::unique_ptr<StoreReader> RecordingMachine::ReadStore() { return copies_stores ? std::make_unique<Reader>(*this) : nullptr; }
std::unique_ptr<StoreWriter> RecordingMachine::WriteStore() { return copies_stores ? std::make_unique<Writer>(*this) : nullptr; }

void RecordingMachine::OnStoreWritten(LogIndex upto) {
  FULMAR_CHECK(applied.index.value == 0, "the store is not empty");
  FULMAR_CHECK(written_point_.index == upto, "another copy was written");
  records = std::move(written_);
  applied = written_point_;
  ++stores_taken;
}

std::vector<std::string> RecordingMachine::Bodies() const {
  std::vector<std::string> bodies;
  for (const Record& record : records) bodies.push_back(record.body);
  return bodies;
}

LogNode::LogNode(common::Files& files, sim::SimScheduler& scheduler, common::Random& random, LogOptions options,
                 LogTransport* transport)
    : clock(&scheduler.clock()),
      files_(files),
      scheduler_(scheduler),
      random_(random),
      options_(std::move(options)),
      transport_(transport),
      shard_(std::make_unique<sim::SimExecutor>(scheduler, "shard")),
      writer_(std::make_unique<sim::SimExecutor>(scheduler, "writer")),
      reader_(std::make_unique<sim::SimExecutor>(scheduler, "reader")),
      disk_(std::make_unique<sim::SimExecutor>(scheduler, "disk")),
      async_(files, slow_disk_) {}

LogNode::~LogNode() { Crash(); }

absl::Status LogNode::Open(AppliedPoint applied) {
  machine.applied = applied;
  far_.segments = far_segments;
  absl::StatusOr<std::unique_ptr<ReplicatedLog>> log = ReplicatedLog::Open(
      options_,
      {files_, *clock, random_, *shard_, slow_writer_, *reader_, nullptr, transport_, small_writes_async ? &async_ : nullptr, &far_, &damage_reports}, machine, applied);
  if (!log.ok()) return log.status();
  log_ = *std::move(log);
  return absl::OkStatus();
}

absl::Status LogNode::OpenAndLead(AppliedPoint applied) {
  FULMAR_RETURN_IF_ERROR(Open(applied));
  shard_->Invoke([this] { log_->Start(); });
  scheduler_.RunUntil([this] { return !machine.terms_led.empty() || !machine.faults.empty(); }, kPatience);
  if (!machine.faults.empty()) return machine.faults.front();
  return machine.terms_led.empty() ? absl::DeadlineExceededError("the log does not lead") : absl::OkStatus();
}

void LogNode::Crash() {
  for (sim::SimExecutor* executor : {shard_.get(), writer_.get(), reader_.get(), disk_.get()}) executor->Stop();
  log_.reset();
}

void LogNode::Freeze() {
  for (sim::SimExecutor* executor : {shard_.get(), writer_.get(), reader_.get(), disk_.get()}) executor->Pause();
}

void LogNode::StallReads() { reader_->Pause(); }

void LogNode::StallDisk() {
  writer_->Pause();
  disk_->Pause();
}

void LogNode::Resume() {
  for (sim::SimExecutor* executor : {shard_.get(), writer_.get(), reader_.get(), disk_.get()}) executor->Resume();
}

void LogNode::StopAndClose() {
  bool stopped = false;
  shard_->Invoke([&] { log_->Stop([&] { stopped = true; }); });
  FULMAR_CHECK(scheduler_.RunUntil([&] { return stopped; }, kPatience));
  Crash();
}

std::shared_ptr<Outcome> LogNode::Append(std::string body, Durability durability, AppendClass append_class) {
  auto outcome = std::make_shared<Outcome>();
  shard_->Invoke([&] {
    log_->Append(RecordType::kMessage, std::move(body), durability, append_class,
                 [outcome, this](absl::StatusOr<RecordPlace> result) {
                   FULMAR_CHECK(!outcome->result.has_value(), "answered twice");
                   FULMAR_CHECK(!machine.applying, "answered inside Apply");
                   outcome->result = std::move(result);
                   outcome->applied_records = machine.records.size();
                 });
    FULMAR_CHECK(!outcome->result.has_value(), "answered inside Append");
  });
  return outcome;
}

absl::StatusOr<RecordPlace> LogNode::AppendAndWait(std::string body, Durability durability, AppendClass append_class) {
  const std::shared_ptr<Outcome> outcome = Append(std::move(body), durability, append_class);
  if (!scheduler_.RunUntil([&] { return outcome->result.has_value(); }, kPatience))
    return absl::DeadlineExceededError("no answer");
  return *outcome->result;
}

absl::StatusOr<std::string> LogNode::Read(LogPosition position, uint32_t length) {
  std::optional<absl::StatusOr<common::SharedBytes>> result;
  shard_->Invoke([&] {
    log_->Read(position, length, [&](absl::StatusOr<common::SharedBytes> bytes) { result = std::move(bytes); });
  });
  if (!scheduler_.RunUntil([&] { return result.has_value(); }, kPatience)) return absl::DeadlineExceededError("no answer");
  if (!result->ok()) return result->status();
  return std::string((*result)->view());
}

LogStats LogNode::Stats() {
  return shard_->Invoke([this] { return log_->Stats(); });
}
bool LogNode::HoldsLease() {
  return shard_->Invoke([this] { return log_->HoldsLease(); });
}
std::vector<SegmentInfo> LogNode::Segments() {
  return shard_->Invoke([this] { return log_->Segments(); });
}
void LogNode::RemoveSegmentsBelow(LogPosition position) {
  shard_->Invoke([&] { log_->RemoveSegmentsBelow(position); });
}
absl::Status LogNode::CanAppend(uint64_t bytes, AppendClass append_class) {
  return shard_->Invoke([&] { return log_->CanAppend(bytes, append_class); });
}

LogOptions SmallLog() {
  LogOptions options;
  options.dir = "/log";
  options.shard_name = "shard-0";
  options.segment_bytes = 16 << 10;
  options.cache_bytes = 8 << 10;
  return options;
}

std::string BodyOf(int number, size_t size) {
  std::string body = absl::StrCat("record-", number, ":");
  const size_t begin = body.size();
  body.resize(std::max(size, begin));
  constexpr size_t kLetters = 26;
  char* const bytes = body.data();
  for (size_t i = begin; i < std::min(size, begin + kLetters); ++i) bytes[i] = static_cast<char>('a' + (i * 7 + static_cast<size_t>(number)) % kLetters);
  for (size_t filled = kLetters; begin + filled < size; filled *= 2) std::copy_n(bytes + begin, std::min(filled, size - begin - filled), bytes + begin + filled);
  return body;
}

}  // namespace fulmar::log
