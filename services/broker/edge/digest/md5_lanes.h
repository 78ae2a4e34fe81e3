#ifndef FULMAR_BROKER_EDGE_MD5_LANES_H_
#define FULMAR_BROKER_EDGE_MD5_LANES_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

// MD5 (RFC 1321) of several texts at once, each in one lane of the processor's vectors. Every step of MD5 waits for the
// one before, so sixteen texts take hardly longer than one. Highway chooses the instructions at run time.
// Threads: any.
namespace fulmar::broker {

struct Md5Job {
  std::string_view text;
  std::array<uint8_t, 16> digest = {};
};

// How many texts this processor digests side by side. 0: it has no vectors that we can use.
size_t Md5Lanes();

// Fills in each digest. Texts may have any length: a lane that has finished takes the next one. Needs Md5Lanes() > 0.
void Md5InLanes(std::span<Md5Job> jobs);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_MD5_LANES_H_
