#include "services/broker/edge/digest/md5_blocks.h"

#include <cstdlib>
#include <utility>

#include "services/broker/edge/digest/md5_lanes.h"

// Vectors without a fixed size cannot be elements of arrays. Processors with SVE use NEON.
#define HWY_DISABLED_TARGETS (HWY_SVE | HWY_SVE2 | HWY_SVE_256 | HWY_SVE2_128 | HWY_RVV)
// Highway includes this file again for each of its targets.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "services/broker/edge/digest/md5_blocks.cc"
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace fulmar::broker::HWY_NAMESPACE {

#if HWY_TARGET == HWY_SCALAR || HWY_TARGET == HWY_EMU128

size_t CountLanes() { return 0; }
void DigestBlocks(Md5State* /*state*/, size_t /*blocks*/) { std::abort(); }

#else

namespace hn = hwy::HWY_NAMESPACE;

// Two vectors of at most 256 bits: each works while the other waits for its last step. Vectors of 512 bits would lower
// the clock of some processors for all other code.
using Tag = hn::CappedTag<uint32_t, kMostMd5Lanes / 2>;
using Vector = hn::Vec<Tag>;
constexpr size_t kWidth = hn::MaxLanes(Tag());

// floor(2^32 * |sin(step + 1)|)
constexpr uint32_t kSines[64] = {
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391};
constexpr int kRotations[4][4] = {{7, 12, 17, 22}, {5, 9, 14, 20}, {4, 11, 16, 23}, {6, 10, 15, 21}};
// Which word of the block a step takes, by its round.
constexpr int kFirstWord[4] = {0, 1, 5, 0}, kWordStride[4] = {1, 5, 3, 7};

// 16 bytes of one lane; in a wide vector, followed by those of the fourth lane after it.
HWY_INLINE Vector LoadRow(const char* const* lane, size_t at) {
  const hn::Full128<uint8_t> row;
  const auto low = hn::LoadU(row, reinterpret_cast<const uint8_t*>(lane[0] + at));
#if HWY_MAX_BYTES > 16
  const auto high = hn::LoadU(row, reinterpret_cast<const uint8_t*>(lane[4] + at));
  return hn::BitCast(Tag(), hn::Combine(hn::Repartition<uint8_t, Tag>(), high, low));
#else
  return hn::BitCast(Tag(), low);
#endif
}

// Transposes, so that words[i] holds word i of every lane's block.
HWY_INLINE void LoadBlocks(const char* const* lanes, size_t at, Vector* words) {
  const Tag tag;
  for (size_t i = 0; i < 16; i += 4, at += 16) {
    const Vector a = LoadRow(lanes, at), b = LoadRow(lanes + 1, at), c = LoadRow(lanes + 2, at),
                 d = LoadRow(lanes + 3, at);
    const Vector ac_low = hn::InterleaveLower(tag, a, c), ac_high = hn::InterleaveUpper(tag, a, c);
    const Vector bd_low = hn::InterleaveLower(tag, b, d), bd_high = hn::InterleaveUpper(tag, b, d);
    words[i] = hn::InterleaveLower(tag, ac_low, bd_low);
    words[i + 1] = hn::InterleaveUpper(tag, ac_low, bd_low);
    words[i + 2] = hn::InterleaveLower(tag, ac_high, bd_high);
    words[i + 3] = hn::InterleaveUpper(tag, ac_high, bd_high);
  }
}

// The functions F, G, H and I. `b` is ready last, so it comes in as late as possible.
template <int kRound>
HWY_INLINE Vector Mix(Vector b, Vector c, Vector d) {
  if constexpr (kRound == 0) return hn::Xor(d, hn::And(b, hn::Xor(c, d)));
  if constexpr (kRound == 1) return hn::OrAnd(hn::AndNot(d, c), b, d);
  if constexpr (kRound == 2) return hn::Xor(b, hn::Xor(c, d));
  return hn::Xor(c, hn::Or(b, hn::Xor(d, hn::Set(Tag(), UINT32_MAX))));
}

struct Words {
  Vector a, b, c, d;
};

template <int kStep>
HWY_INLINE Words Step(Words in, const Vector* block, const uint32_t* sines) {
  constexpr int kRound = kStep / 16, kWord = (kFirstWord[kRound] + kWordStride[kRound] * kStep) % 16;
  const Vector early = hn::Add(in.a, hn::Add(block[kWord], hn::Set(Tag(), sines[kStep])));
  const Vector sum = hn::Add(early, Mix<kRound>(in.b, in.c, in.d));
  return {in.d, hn::Add(in.b, hn::RotateRight<32 - kRotations[kRound][kStep % 4]>(sum)), in.b, in.c};
}

HWY_INLINE Words LoadWords(const Md5State& state, size_t lane) {
  return {hn::LoadU(Tag(), &state.words[0][lane]), hn::LoadU(Tag(), &state.words[1][lane]),
          hn::LoadU(Tag(), &state.words[2][lane]), hn::LoadU(Tag(), &state.words[3][lane])};
}

HWY_INLINE void AddWords(Words words, Md5State& state, size_t lane) {
  const Words before = LoadWords(state, lane);
  hn::StoreU(hn::Add(before.a, words.a), Tag(), &state.words[0][lane]);
  hn::StoreU(hn::Add(before.b, words.b), Tag(), &state.words[1][lane]);
  hn::StoreU(hn::Add(before.c, words.c), Tag(), &state.words[2][lane]);
  hn::StoreU(hn::Add(before.d, words.d), Tag(), &state.words[3][lane]);
}

template <int... kSteps>
HWY_INLINE void DigestBlock(Md5State& state, size_t at, std::integer_sequence<int, kSteps...> /*steps*/) {
  // Hidden from the compiler, which would build each constant with three instructions instead of one load.
  const uint32_t* volatile hidden = kSines;
  const uint32_t* const sines = hidden;
  Vector low_block[16], high_block[16];
  LoadBlocks(state.next, at, low_block);
  LoadBlocks(state.next + kWidth, at, high_block);
  Words low = LoadWords(state, 0), high = LoadWords(state, kWidth);
  ((low = Step<kSteps>(low, low_block, sines), high = Step<kSteps>(high, high_block, sines)), ...);
  AddWords(low, state, 0);
  AddWords(high, state, kWidth);
}

size_t CountLanes() { return 2 * kWidth; }

void DigestBlocks(Md5State* state, size_t blocks) {
  for (size_t i = 0; i < blocks; ++i) DigestBlock(*state, i * kMd5BlockBytes, std::make_integer_sequence<int, 64>());
}

#endif

}  // namespace fulmar::broker::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace fulmar::broker {

HWY_EXPORT(CountLanes);
HWY_EXPORT(DigestBlocks);

size_t Md5Lanes() { return HWY_DYNAMIC_DISPATCH(CountLanes)(); }
void DigestMd5Blocks(Md5State& state, size_t blocks) { HWY_DYNAMIC_DISPATCH(DigestBlocks)(&state, blocks); }

}  // namespace fulmar::broker
#endif
