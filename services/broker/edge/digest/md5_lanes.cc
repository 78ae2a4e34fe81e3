#include "services/broker/edge/digest/md5_lanes.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "services/broker/edge/digest/md5_blocks.h"

namespace fulmar::broker {
namespace {

static_assert(std::endian::native == std::endian::little, "MD5's words are little-endian");

constexpr uint32_t kFirstMd5Words[4] = {0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476};

// Gives texts to lanes. A lane digests the whole blocks of its text in place, and then a padded copy of the rest.
class Md5Schedule {
 public:
  explicit Md5Schedule(std::span<Md5Job> jobs) : waiting_(jobs) {}

  void Run() {
    for (size_t i = 0; i < count_; ++i) TakeJob(i);
    for (size_t first = FirstToEnd(); lanes_[first].job != nullptr; first = FirstToEnd()) {
      const size_t blocks = lanes_[first].blocks;
      for (size_t i = 0; i < count_; ++i) {
        if (lanes_[i].job == nullptr) state_.next[i] = state_.next[first];  // idle lanes must read something, too
      }
      DigestMd5Blocks(state_, blocks);
      for (size_t i = 0; i < count_; ++i) Advance(i, blocks);
    }
  }

 private:
  struct Lane {
    Md5Job* job = nullptr;     // null: idle
    size_t blocks = SIZE_MAX;  // that are left of the text, or of the tail
    bool is_in_tail = false;
  };

  size_t FirstToEnd() const {
    size_t first = 0;
    for (size_t i = 1; i < count_; ++i) {
      if (lanes_[i].blocks < lanes_[first].blocks) first = i;
    }
    return first;
  }

  void TakeJob(size_t i) {
    lanes_[i] = {};
    if (waiting_.empty()) return;
    Md5Job& job = waiting_.front();
    waiting_ = waiting_.subspan(1);
    lanes_[i] = {.job = &job, .blocks = job.text.size() / kMd5BlockBytes};
#pragma GCC unroll 4
    for (size_t word = 0; word < 4; ++word) state_.words[word][i] = kFirstMd5Words[word];
    state_.next[i] = job.text.data();
    if (lanes_[i].blocks == 0) BeginTail(i);
  }

  // rest of the text | 0x80 | zeros | u64 bits of the text
  void BeginTail(size_t i) {
    Lane& lane = lanes_[i];
    char* const tail = tails_[i];
    const size_t rest = lane.job->text.size() % kMd5BlockBytes;
    const uint64_t bits = uint64_t{lane.job->text.size()} * 8;
    lane.blocks = rest + 1 + sizeof bits <= kMd5BlockBytes ? 1 : 2;
    lane.is_in_tail = true;
    for (size_t at : {size_t{0}, kMd5BlockBytes}) std::memset(tail + at, 0, kMd5BlockBytes);
    *std::copy_n(state_.next[i], rest, tail) = '\x80';
    std::memcpy(tail + lane.blocks * kMd5BlockBytes - sizeof bits, &bits, sizeof bits);
    state_.next[i] = tail;
  }

  void Advance(size_t i, size_t blocks) {
    Lane& lane = lanes_[i];
    if (lane.job == nullptr) return;
    state_.next[i] += blocks * kMd5BlockBytes;
    lane.blocks -= blocks;
    if (lane.blocks > 0) return;
    if (!lane.is_in_tail) return BeginTail(i);
#pragma GCC unroll 4
    for (size_t word = 0; word < 4; ++word) std::memcpy(&lane.job->digest[4 * word], &state_.words[word][i], 4);
    TakeJob(i);
  }

  const size_t count_ = Md5Lanes();
  std::span<Md5Job> waiting_;
  Lane lanes_[kMostMd5Lanes];
  alignas(kMd5BlockBytes) Md5State state_;
  char tails_[kMostMd5Lanes][2 * kMd5BlockBytes];
};

}  // namespace

void Md5InLanes(std::span<Md5Job> jobs) { Md5Schedule(jobs).Run(); }

}  // namespace fulmar::broker
