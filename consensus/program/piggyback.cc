#include "consensus/program/piggyback.h"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstring>

namespace starling::program {

static_assert(std::endian::native == std::endian::little,
              "encode() copies the bytes of a little-endian machine");

void merge(Piggyback& own, std::span<const Piggyback* const> neighbors,
           std::span<const double> weights, double scale, double omega) {
  double objective = 0, disagreement = 0, slow = 0, log_pace = 0, drift = 0, probe = 0;
  for (std::size_t j = 0; j < neighbors.size(); ++j) {
    const Piggyback& other = *neighbors[j];
    own.vote = own.vote && other.vote;
    own.requests |= other.requests;
    own.stopper = std::max(own.stopper, other.stopper);
    own.bound = std::max(own.bound, other.bound);
    own.probe_size = std::max(own.probe_size, other.probe_size);
    own.probe_high = std::max(own.probe_high, other.probe_high);
    own.probe_low = std::max(own.probe_low, other.probe_low);
    own.switch_least = std::min(own.switch_least, other.switch_least);
    own.switch_most = std::max(own.switch_most, other.switch_most);
    for (std::size_t i = 0; i < own.table.size(); ++i)
      own.table[i] = std::max(own.table[i], other.table[i]);
    objective += weights[j] * (other.objective - own.objective);
    disagreement += weights[j] * (other.disagreement - own.disagreement);
    drift += weights[j] * (other.drift - own.drift);
    slow += weights[j] * (other.slow - own.slow);
    log_pace += weights[j] * (other.log_pace - own.log_pace);
    if (scale != 0) probe += scale * weights[j] * (other.probe - own.probe);
  }
  own.objective += objective;
  own.disagreement += disagreement;
  own.drift += drift;
  own.slow += slow;
  own.log_pace += log_pace;
  if (scale == 0) return;
  const double before = own.probe_before;
  own.probe_before = own.probe;
  own.probe = omega == 0 ? own.probe + probe : before + omega * ((own.probe - before) + probe);
}

namespace {

// vote u16 | high bits of requests u16 | its low bits u8 | stopper u24 | bound, objective,
// disagreement, probe_size, _high, _low, probe: f64 | switch_least, _most: u64 | slow, log_pace,
// drift: f64
constexpr std::size_t kFixed = 104;

template <class T>
void put(std::byte* at, T value) {
  std::memcpy(at, &value, sizeof value);
}
template <class T>
T get(const std::byte* at) {
  T value;
  std::memcpy(&value, at, sizeof value);
  return value;
}

}  // namespace

std::vector<std::byte> encode(const Piggyback& piggyback) {
  std::vector<std::byte> bytes(kFixed + 8 * piggyback.table.size());
  put<std::uint16_t>(&bytes[0], piggyback.vote ? 1 : 0);
  put(&bytes[2], static_cast<std::uint16_t>(piggyback.requests >> 8));
  put(&bytes[4], static_cast<std::uint8_t>(piggyback.requests) | piggyback.stopper << 8);
  put(&bytes[8], piggyback.bound);
  put(&bytes[16], piggyback.objective);
  put(&bytes[24], piggyback.disagreement);
  put(&bytes[32], piggyback.probe_size);
  put(&bytes[40], piggyback.probe_high);
  put(&bytes[48], piggyback.probe_low);
  put(&bytes[56], piggyback.probe);
  put(&bytes[64], piggyback.switch_least);
  put(&bytes[72], piggyback.switch_most);
  put(&bytes[80], piggyback.slow);
  put(&bytes[88], piggyback.log_pace);
  put(&bytes[96], piggyback.drift);
  if (!piggyback.table.empty())
    std::memcpy(&bytes[kFixed], piggyback.table.data(), 8 * piggyback.table.size());
  return bytes;
}

bool decode(std::span<const std::byte> bytes, std::size_t table_size, Piggyback& piggyback) {
  if (bytes.size() != kFixed + 8 * table_size) return false;
  const auto vote = get<std::uint16_t>(&bytes[0]);
  const std::uint32_t high_bits = get<std::uint16_t>(&bytes[2]);
  if (vote > 1 || high_bits > Piggyback::kAllRequests >> 8) return false;
  piggyback.vote = vote == 1;
  piggyback.requests = high_bits << 8 | get<std::uint8_t>(&bytes[4]);
  piggyback.stopper = get<std::uint32_t>(&bytes[4]) >> 8;
  piggyback.bound = get<double>(&bytes[8]);
  piggyback.objective = get<double>(&bytes[16]);
  piggyback.disagreement = get<double>(&bytes[24]);
  piggyback.probe_size = get<double>(&bytes[32]);
  piggyback.probe_high = get<double>(&bytes[40]);
  piggyback.probe_low = get<double>(&bytes[48]);
  piggyback.probe = get<double>(&bytes[56]);
  piggyback.switch_least = get<std::uint64_t>(&bytes[64]);
  piggyback.switch_most = get<std::uint64_t>(&bytes[72]);
  piggyback.slow = get<double>(&bytes[80]);
  piggyback.log_pace = get<double>(&bytes[88]);
  piggyback.drift = get<double>(&bytes[96]);
  piggyback.table.resize(table_size);
  if (table_size) std::memcpy(piggyback.table.data(), &bytes[kFixed], 8 * table_size);
  return true;
}

}  // namespace starling::program
