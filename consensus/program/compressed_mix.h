#pragma once

#include <cstdint>

#include "consensus/mixing/codec.h"
#include "consensus/program/vector.h"

namespace starling::program {

// A mix with a codec C. Each node has a copy of its vector that all its neighbors could derive from
// what they have received. Only the compressed difference to the copy travels, so its error
// vanishes as the vectors converge.
//
//   q       = C(v - copy)                             travels, and is mixed by W
//   result  = v - gamma (I - W) (copy + q)
//   copy   += a q,    a = Codec::share()
//
// A node does not store the copies of its neighbors. It keeps apart = (I - W) copy, which follows
// from the mixed q. Both begin at 0.
//
// A link delivers each frame once and in order, and a new view begins with empty copies. So two
// nodes cannot disagree about a copy.
//
// Invariant  the mean of the results is the mean of v, whatever C loses.
// Source     [KoloskovaStichJaggi2019] for a = 1, [LiuEtAl2021] for unbiased codecs.
template <class Real>
class CompressedMix {
 public:
  void begin(const Codec& codec, const Chunks& chunks, std::uint64_t round, Vector<Real>& copy,
             Vector<Real>& apart) {
    encoded_.begin(codec, chunks, round);
    copy_ = &copy;
    apart_ = &apart;
    if (v_.size() != copy.size()) v_ = copy;
  }
  void end() { encoded_.codec = {}; }
  explicit operator bool() const { return bool{encoded_.codec}; }
  const Encoded& encoded() const { return encoded_; }

  Vector<Real>& v() { return v_; }
  // Chunk c of v is final: writes the same chunk of q.
  void encode(std::uint32_t c, Vector<Real>& q) {
    const auto begin = static_cast<Eigen::Index>(encoded_.chunks.begin(c));
    const auto size = static_cast<Eigen::Index>(encoded_.chunks.size(c));
    q.segment(begin, size) = v_.segment(begin, size) - copy_->segment(begin, size);
    encoded_.write(c, q.data() + begin);
  }
  // mixed: W q; becomes the result.
  void finish(const Vector<Real>& q, Vector<Real>& mixed) {
    const auto gamma = static_cast<Real>(encoded_.codec.gamma);
    const auto share = static_cast<Real>(encoded_.codec.share());
    mixed = q - mixed;
    v_ -= gamma * (*apart_ + mixed);
    *copy_ += share * q;
    *apart_ += share * mixed;
    mixed = v_;
  }

 private:
  Encoded encoded_;
  Vector<Real> v_, *copy_ = nullptr, *apart_ = nullptr;
};

}  // namespace starling::program
