#ifndef FULMAR_BROKER_EDGE_MD5_BLOCKS_H_
#define FULMAR_BROKER_EDGE_MD5_BLOCKS_H_

#include <cstddef>
#include <cstdint>

// The part of md5_lanes.h that is compiled once for each set of vector instructions.
namespace fulmar::broker {

inline constexpr size_t kMostMd5Lanes = 16, kMd5BlockBytes = 64;

struct Md5State {
  uint32_t words[4][kMostMd5Lanes] = {};  // A, B, C and D of each lane
  const char* next[kMostMd5Lanes] = {};   // its next block
};

// Digests `blocks` blocks in each of the first Md5Lanes() lanes. Does not move `next`.
void DigestMd5Blocks(Md5State& state, size_t blocks);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_MD5_BLOCKS_H_
