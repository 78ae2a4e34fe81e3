#include "services/broker/state/channels/pending_channels.h"

#include <algorithm>

#include "services/broker/state/channels/channel_records.h"
#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {
namespace {

// Writing so many takes one step of about 10 ms, and so does loading such a journal.
constexpr size_t kMostPendingChannels = 4096, kMostJournalBytes = 2 << 20;
constexpr size_t kMostMessagesOfRow = 256;
constexpr std::string_view kJournalPrefix = "zj";
constexpr uint8_t kJournalMessage = 1, kJournalValue = 2;

}  // namespace

absl::Status PendingChannels::Load(const index::KvStore& kv) {
  *this = {};
  const auto row = kv.Scan(kJournalPrefix, index::PrefixEnd(kJournalPrefix));
  for (; row->Valid(); row->Next()) {
    FULMAR_RETURN_IF_ERROR(Replay(row->value()));
    journal_bytes_ += row->value().size();
    of_entry_.clear();
  }
  return row->status();
}

absl::Status PendingChannels::Replay(std::string_view journal) {
  index::ByteReader reader(journal);
  const auto number = [&reader] { return static_cast<int64_t>(reader.Varint()); };
  while (!reader.rest().empty()) {
    const uint64_t kind = reader.Varint();
    const LogPosition position{number()};
    if (kind == kJournalMessage) {
      const index::QueueId queue{static_cast<uint32_t>(number()), static_cast<int32_t>(number())};
      Add({{queue, reader.Varint()}, number(), number() + kNoNumber, reader.String(), position});
    } else if (kind == kJournalValue) {
      const std::string_view key = reader.String();
      Set(key, reader.String(), position);
    } else {
      reader.Fail();
    }
  }
  return reader.Finish("journal of channels");
}

void PendingChannels::Add(const Message& message) {
  index::ByteWriter journal(of_entry_);
  journal.Varints(kJournalMessage, message.position.value, message.channel.queue.topic_id, message.channel.queue.queue,
                  message.channel.hash, message.offset, message.number - kNoNumber);
  journal.String(message.name);

  Run& run = runs_[message.channel];
  if (!run.offsets.empty() && (run.next_number() != message.number || run.name != message.name)) {
    Close(message.channel, std::exchange(run, {}));  // Two names have this hash.
    needs_rows_ = true;
  }
  if (run.offsets.empty()) {
    run.name = message.name;
    run.first_number = message.number;
  }
  run.offsets.push_back(message.offset);
  run.position = message.position;
}

void PendingChannels::Set(std::string_view key, std::string_view value, LogPosition position) {
  index::ByteWriter journal(of_entry_);
  journal.Varints(kJournalValue, position.value);
  journal.String(key);
  journal.String(value);

  Value& known = values_[key];
  known.bytes = value;
  known.position = position;
}

void PendingChannels::ForgetTopic(uint32_t topic_id) {
  const auto is_of_topic = [topic_id](const auto& run) { return run.first.queue.topic_id == topic_id; };
  // Every key has two bytes for its kind, and then the topic.
  const auto names_topic = [topic_id](const auto& value) {
    return index::ReadBigEndian32(std::string_view(value.first).substr(2)) == topic_id;
  };
  const size_t before = runs_.size() + values_.size();
  absl::erase_if(runs_, is_of_topic);
  absl::erase_if(values_, names_topic);
  needs_rows_ |= runs_.size() + values_.size() < before;
}

bool PendingChannels::is_journal_enough() const {
  return !needs_rows_ && runs_.size() + values_.size() <= kMostPendingChannels && journal_bytes_ <= kMostJournalBytes;
}

void PendingChannels::WriteJournal(LogPosition entry_end, index::KvBatch& batch) {
  if (of_entry_.empty()) return;
  std::string key(kJournalPrefix);
  index::AppendBigEndian64(key, static_cast<uint64_t>(entry_end.value));
  batch.Put(key, of_entry_);
  journal_bytes_ += of_entry_.size();
  of_entry_.clear();
}

void PendingChannels::Close(ChannelId channel, const Run& run) {
  for (size_t from = 0; from < run.offsets.size(); from += kMostMessagesOfRow) {
    const size_t to = std::min(from + kMostMessagesOfRow, run.offsets.size());
    values_[KeyOfChannelRun(channel, run.offsets[to - 1])] = {EncodeChannelRun(run, from, to), run.position};
  }
  if (run.first_number == kNoNumber) return;
  // A follower may still have the run pending when the leader's copy of its counter arrives.
  Value& counter = values_[KeyOfChannelCounter(channel.queue, run.name)];
  if (counter.position <= run.position) counter = {EncodeChannelCounter({run.next_number()}), run.position};
}

PendingChannels::Rows PendingChannels::TakeRows(index::KvBatch& batch) {
  if (journal_bytes_ > 0) batch.DeleteRange(kJournalPrefix, index::PrefixEnd(kJournalPrefix));
  for (const auto& [channel, run] : runs_) Close(channel, run);
  Rows rows;
  rows.reserve(values_.size());
  for (auto& [key, value] : values_) rows.emplace_back(key, std::move(value));
  *this = {};
  // Sorted rows find their neighbours of the memtable in the processor's cache.
  std::ranges::sort(rows, {}, &Rows::value_type::first);
  return rows;
}

const ChannelRun* PendingChannels::RunOf(ChannelId channel) const {
  const auto found = runs_.find(channel);
  return found == runs_.end() ? nullptr : &found->second;
}

const std::string* PendingChannels::ValueOf(std::string_view key) const {
  const auto found = values_.find(key);
  return found == values_.end() ? nullptr : &found->second.bytes;
}

}  // namespace fulmar::broker
