// Instructions that move values between a lane and the arguments, the memory or other lanes.

#include <cstring>

#include "tests/cuda/stand_in/lanes.h"
#include "tests/cuda/stand_in/operations.h"
#include "tests/cuda/stand_in/report.h"

namespace starling::stand_in {
namespace {

template <class Bits>
Bits read_bits(const unsigned char* from) {
  Bits bits = 0;
  std::memcpy(&bits, from, sizeof bits);
  return bits;
}

// ld.param result..., [address]
template <class Bits, std::size_t results>
void load_argument(const Instruction& instruction, WarpState& warp) {
  const Register& base = operand(instruction, warp, results);
  for (std::size_t k = 0; k < results; ++k) {
    Register& result = operand(instruction, warp, k);
    for_each_lane(warp.active, [&](unsigned lane) {
      const std::size_t at = base[lane] + instruction.offset + k * sizeof(Bits);
      require(at + sizeof(Bits) <= warp.arguments.size(), "a kernel reads beyond its arguments");
      result[lane] = read_bits<Bits>(&warp.arguments[at]);
    });
  }
}

template <class Bits>
unsigned char* aligned_bytes(WarpState& warp, Address address) {
  require(address % sizeof(Bits) == 0, "a kernel uses a misaligned address");
  static std::uint64_t& visited = counter("visited values");
  ++visited;
  return warp.memory.bytes(address, sizeof(Bits));
}

[[noreturn]] void fail_with_race(const WarpState& warp) {
  fail("a race between two threads of " + warp.kernel_name);
}

// ld.global result, [address]
template <class Bits>
void load(const Instruction& instruction, WarpState& warp) {
  Register& result = operand(instruction, warp, 0);
  const Register& base = operand(instruction, warp, 1);
  for_each_lane(warp.active, [&](unsigned lane) {
    const Address address = base[lane] + instruction.offset;
    result[lane] = read_bits<Bits>(aligned_bytes<Bits>(warp, address));
    if (!warp.races.read(warp.memory.accesses(address), lane)) fail_with_race(warp);
  });
}

// st.global [address], value
template <class Bits>
void store(const Instruction& instruction, WarpState& warp) {
  const Register &base = operand(instruction, warp, 0), &value = operand(instruction, warp, 1);
  for_each_lane(warp.active, [&](unsigned lane) {
    const Address address = base[lane] + instruction.offset;
    const auto bits = static_cast<Bits>(value[lane]);
    std::memcpy(aligned_bytes<Bits>(warp, address), &bits, sizeof bits);
    if (!warp.races.write(warp.memory.accesses(address), lane)) fail_with_race(warp);
  });
}

// atom.global.add result, [address], term. It is no race with its like, but with a store.
void add_atomically(const Instruction& instruction, WarpState& warp) {
  Register& result = operand(instruction, warp, 0);
  const Register &base = operand(instruction, warp, 1), &term = operand(instruction, warp, 2);
  for_each_lane(warp.active, [&](unsigned lane) {
    const Address address = base[lane] + instruction.offset;
    unsigned char* const bytes = aligned_bytes<std::uint64_t>(warp, address);
    const std::uint64_t before = read_bits<std::uint64_t>(bytes), sum = before + term[lane];
    std::memcpy(bytes, &sum, sizeof sum);
    result[lane] = before;
    if (!warp.races.read(warp.memory.accesses(address), lane)) fail_with_race(warp);
  });
}

template <class Bits>
void add_accesses(Operations& all, const std::string& type) {
  all["ld.param." + type] = load_argument<Bits, 1>;
  all["ld.param.v2." + type] = load_argument<Bits, 2>;
  all["ld.global." + type] = load<Bits>;
  all["st.global." + type] = store<Bits>;
}

void require_all_lanes(const Register& members) {
  require(static_cast<Lanes>(members[0]) == kAllLanes, "a warp operation leaves out some lanes");
}

// bar.warp.sync members
void barrier(const Instruction& instruction, WarpState& warp) {
  require_all_lanes(operand(instruction, warp, 0));
  warp.races.pass_barrier();
}

// shfl.sync.bfly result|valid, value, distance, last lane, members. It does not order memory.
void shuffle(const Instruction& instruction, WarpState& warp) {
  require(operand(instruction, warp, 4)[0] == kWarpSize - 1, "a shuffle within parts of a warp");
  require_all_lanes(operand(instruction, warp, 5));
  const Register &value = operand(instruction, warp, 2), &distance = operand(instruction, warp, 3);
  Register result;
  for (unsigned lane = 0; lane < kWarpSize; ++lane)
    result[lane] = value[(lane ^ distance[lane]) % kWarpSize];
  operand(instruction, warp, 0) = result;
  operand(instruction, warp, 1).fill(1);
}

}  // namespace

void add_transfers(Operations& all) {
  for (const char* type : {"u32", "f32"}) add_accesses<std::uint32_t>(all, type);
  for (const char* type : {"u64", "f64"}) add_accesses<std::uint64_t>(all, type);
  all["ld.param.u8"] = load_argument<std::uint8_t, 1>;
  all["atom.global.add.u64"] = add_atomically;
  all["bar.warp.sync"] = barrier;
  all["shfl.sync.bfly.b32"] = shuffle;
}

}  // namespace starling::stand_in
