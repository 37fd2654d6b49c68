#include "node/embedding/change_coder.h"

#include <algorithm>
#include <cstring>
#include <stdexcept>
#include <type_traits>
#include <vector>

namespace starling::embedding {

namespace {

constexpr std::size_t kCodedValues = 1 << 14;  // at a time

// The first bytes of a message that every node receives.
struct MessageHead {
  double weight = 0;
  std::uint32_t node = 0, round = 0;  // they name the random numbers
};

// The s with the least |s read - change|. With it, every codec reduces the error, also one whose
// noise is larger than the change.
float best_factor(std::span<const float> change, std::span<const float> read) {
  double products = 0, squares = 0;
  for (std::size_t k = 0; k < read.size(); ++k) {
    products += double{change[k]} * read[k];
    squares += double{read[k]} * read[k];
  }
  return squares == 0 ? 0 : static_cast<float>(products / squares);
}

// The part of its error that a node expects in the mean of all errors. The messages tell how alike
// the changes are: `share` if they are independent, 1 if they are equal.
template <class Real>
double common_part(const Real* error, std::span<const Real> sent, std::span<const Real> mean_sent,
                   double share) {
  double with_all = 0, with_own = 0;
  for (std::size_t k = 0; k < sent.size(); ++k) {
    const double change = double{error[k]} + sent[k];
    with_all += change * mean_sent[k];
    with_own += change * sent[k];
  }
  return with_own > 0 ? std::clamp(with_all / with_own, share, 1.0) : share;
}

void require_finite(bool finite) {
  if (!finite) throw std::overflow_error("diverged: the mean of the changes is no longer finite");
}

ValueType wire_type_of(const Codec& codec, ValueType type) {
  if (!codec) return type;
  if (codec.entry->name == name_of(ValueType::float32)) return ValueType::float32;
  return codec.entry->name == name_of(ValueType::bfloat16) ? ValueType::bfloat16 : ValueType::bytes;
}

}  // namespace

ChangeCoder::ChangeCoder(const Config& config, std::uint32_t node, ValueType type,
                         std::size_t dimension)
    : node_(node),
      type_(type),
      codec_(make_codec(config.shared.compression, config.shared.seed)),
      wire_type_(wire_type_of(codec_, type)),
      outer_(config.shared.outer, dimension, size_of(type)) {
  if (wire_type_ != ValueType::bytes) return;
  error_ = allocate(dimension * size_of(type));
  std::ranges::fill(error_.bytes, std::byte{0});
}

template <class Real>
Real* ChangeCoder::error_from(std::size_t first) const {
  return reinterpret_cast<Real*>(error_.bytes.data()) + first;
}

std::size_t ChangeCoder::block_bytes(std::size_t count) const {
  if (wire_type_ != ValueType::bytes) return count * size_of(wire_type_);
  return count == 0 ? 0 : sizeof(float) + codec_.entry->bytes(codec_, count);
}

std::size_t ChangeCoder::message_bytes(std::size_t count) const {
  return (wire_type_ == ValueType::bytes ? sizeof(MessageHead) : 0) +
         count / kCodedValues * block_bytes(kCodedValues) + block_bytes(count % kCodedValues);
}

RandomStream ChangeCoder::draws(std::uint32_t node, std::uint32_t round, std::size_t first) const {
  return {codec_.seed ^ (std::uint64_t{node} << 32), Purpose::codec,
          static_cast<std::uint32_t>(first), round};
}

template <class Real>
void ChangeCoder::encode_as(const Part& part, const Real* x, const Real* mean, std::uint32_t round,
                            std::byte* message) {
  mean += part.begin;
  if (wire_type_ == type_) {
    auto* const change = reinterpret_cast<Real*>(message);
    for (std::size_t k = 0; k < part.count; ++k) change[k] = x[k] - mean[k];
    return;
  }
  if constexpr (std::is_same_v<Real, float>)
    if (wire_type_ == ValueType::bfloat16) return narrow_change(x, mean, part.count, message);
  std::vector<float> change, read;
  for (std::size_t first = 0; first < part.count; first += kCodedValues) {
    const std::size_t count = std::min(kCodedValues, part.count - first);
    change.resize(count);
    if (wire_type_ == ValueType::bytes) {
      Real* const error = error_from<Real>(part.begin + first);
      for (std::size_t k = 0; k < count; ++k)
        change[k] = static_cast<float>(error[k] += x[first + k] - mean[first + k]);
      RandomStream writing = draws(node_, round, part.begin + first), reading = writing;
      read.resize(count);
      codec_.entry->encode(codec_, change, writing, message + sizeof(float));
      codec_.entry->decode(codec_, message + sizeof(float), reading, read);
      const float factor = best_factor(change, read);
      std::memcpy(message, &factor, sizeof factor);
      for (std::size_t k = 0; k < count; ++k) error[k] -= Real{factor} * read[k];
    } else {
      for (std::size_t k = 0; k < count; ++k)
        change[k] = static_cast<float>(x[first + k] - mean[first + k]);
      if (wire_type_ == ValueType::bfloat16)
        narrow(wire_type_, change.data(), count, message);
      else
        std::memcpy(message, change.data(), block_bytes(count));
    }
    message += block_bytes(count);
  }
}

void ChangeCoder::encode(const Part& part, const std::byte* x, const std::byte* mean, double weight,
                         std::uint64_t round, std::byte* message) {
  const MessageHead head{weight, node_, static_cast<std::uint32_t>(round)};
  if (wire_type_ == ValueType::bytes) {
    std::memcpy(message, &head, sizeof head);
    message += sizeof head;
  }
  if (type_ == ValueType::float32)
    encode_as(part, reinterpret_cast<const float*>(x), reinterpret_cast<const float*>(mean),
              head.round, message);
  else
    encode_as(part, reinterpret_cast<const double*>(x), reinterpret_cast<const double*>(mean),
              head.round, message);
}

void ChangeCoder::encode_no_change(double weight, std::span<std::byte> message) const {
  std::ranges::fill(message, std::byte{0});
  const MessageHead head{weight, node_};
  if (wire_type_ == ValueType::bytes) std::memcpy(message.data(), &head, sizeof head);
}

template <class Real>
void ChangeCoder::apply_as(const Part& part, std::span<const std::byte> result, Real* mean) {
  if constexpr (std::is_same_v<Real, float>)
    if (wire_type_ == ValueType::bfloat16 && !outer_.state().owner)
      return require_finite(add_narrow_change(result.data(), part.count, mean + part.begin));
  const bool gathered = wire_type_ == ValueType::bytes;
  const std::size_t stride = message_bytes(part.count);
  std::vector<MessageHead> heads(gathered ? result.size() / stride : 0);
  double total = 0;
  for (std::size_t i = 0; i < heads.size(); ++i) {
    std::memcpy(static_cast<void*>(&heads[i]), result.data() + i * stride, sizeof(MessageHead));
    total += heads[i].weight;
  }
  double own_share = 0;
  for (const MessageHead& head : heads)
    if (head.node == node_ && head.weight > 0) own_share = head.weight / total;
  common_parts_.clear();
  const std::byte* block = result.data() + (gathered ? sizeof(MessageHead) : 0);
  std::vector<Real> change, sent;
  std::vector<float> read;
  for (std::size_t first = 0; first < part.count; first += kCodedValues) {
    const std::size_t count = std::min(kCodedValues, part.count - first);
    change.assign(count, 0);
    if (own_share > 0) sent.assign(count, 0);
    read.resize(count);
    if (wire_type_ == type_) {
      std::memcpy(change.data(), block, block_bytes(count));
    } else if (!gathered) {
      if (wire_type_ == ValueType::bfloat16)
        widen(wire_type_, block, count, read.data());
      else
        std::memcpy(read.data(), block, block_bytes(count));
      std::ranges::copy(read, change.begin());
    }
    for (std::size_t i = 0; i < heads.size(); ++i) {
      if (heads[i].weight == 0) continue;
      RandomStream reading = draws(heads[i].node, heads[i].round, part.begin + first);
      float factor = 0;
      std::memcpy(&factor, block + i * stride, sizeof factor);
      if (factor == 0) continue;
      codec_.entry->decode(codec_, block + i * stride + sizeof factor, reading, read);
      const auto share = static_cast<Real>(factor * (heads[i].weight / total));
      for (std::size_t k = 0; k < count; ++k) change[k] += share * read[k];
      if (heads[i].node == node_)
        for (std::size_t k = 0; k < count; ++k) sent[k] = Real{factor} * read[k];
    }
    if (own_share > 0)
      common_parts_.push_back(
          common_part<Real>(error_from<Real>(part.begin + first), sent, change, own_share));
    outer_.update<Real>(part.begin + first, change, mean);
    require_finite(
        !find_not_finite(type_, std::as_bytes(std::span(mean + part.begin + first, count))));
    block += block_bytes(count);
  }
}

void ChangeCoder::apply(const Part& part, std::span<const std::byte> result, std::byte* mean) {
  if (type_ == ValueType::float32)
    apply_as(part, result, reinterpret_cast<float*>(mean));
  else
    apply_as(part, result, reinterpret_cast<double*>(mean));
}

template <class Real>
void ChangeCoder::write_own_result_as(const Part& part, const Real* mean, bool in_next_change,
                                      Real* x) {
  Real* const error = error_from<Real>(part.begin);
  mean += part.begin;
  for (std::size_t k = 0; k < part.count; ++k)
    x[k] = mean[k] + static_cast<Real>(common_parts_[k / kCodedValues]) * error[k];
  if (!in_next_change) return;
  for (std::size_t k = 0; k < part.count; ++k) error[k] -= x[k] - mean[k];
}

void ChangeCoder::write_own_result(const Part& part, const std::byte* mean, bool in_next_change,
                                   std::byte* x) {
  if (type_ == ValueType::float32)
    write_own_result_as(part, reinterpret_cast<const float*>(mean), in_next_change,
                        reinterpret_cast<float*>(x));
  else
    write_own_result_as(part, reinterpret_cast<const double*>(mean), in_next_change,
                        reinterpret_cast<double*>(x));
}

}  // namespace starling::embedding
