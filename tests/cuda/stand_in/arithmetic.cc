// Instructions that compute within one lane. Those that a GPU only approximates (.approx) are as
// exact here as the C++ library.

#include <algorithm>
#include <cfenv>
#include <cmath>
#include <functional>

#include "tests/cuda/stand_in/lanes.h"
#include "tests/cuda/stand_in/operations.h"
#include "tests/cuda/stand_in/report.h"

namespace starling::stand_in {
namespace {

using std::int32_t, std::uint32_t, std::uint64_t;

template <class T>
void add_moves(Operations& all, const std::string& type) {
  all["mov." + type] = lanewise<T>([](T a) { return a; });
  all["selp." + type] = lanewise<T, T, bool>([](T a, T b, bool first) { return first ? a : b; });
}

template <class T>
void add_comparisons(Operations& all, const std::string& type) {
  all["setp.eq." + type] = lanewise<T, T>(std::equal_to<T>());
  all["setp.ne." + type] = lanewise<T, T>([](T a, T b) { return a < b || a > b; });  // not NaN
  all["setp.lt." + type] = lanewise<T, T>(std::less<T>());
  all["setp.le." + type] = lanewise<T, T>(std::less_equal<T>());
  all["setp.gt." + type] = lanewise<T, T>(std::greater<T>());
  all["setp.ge." + type] = lanewise<T, T>(std::greater_equal<T>());
}

template <class T>
T divisor(T value) {
  require(value != 0, "a kernel divides an integer by zero");
  return value;
}

// Signed sums and products wrap around, so they have the bits of the unsigned ones.
template <class U>
void add_integers(Operations& all) {
  using S = std::make_signed_t<U>;
  constexpr uint32_t kBits = 8 * sizeof(U);
  const std::string width = std::to_string(kBits);
  add_moves<U>(all, "b" + width);
  add_moves<U>(all, "u" + width);
  add_comparisons<U>(all, "u" + width);
  add_comparisons<S>(all, "s" + width);
  all["add.s" + width] = lanewise<U, U>(std::plus<U>());
  all["sub.s" + width] = lanewise<U, U>(std::minus<U>());
  all["mul.lo.s" + width] = lanewise<U, U>(std::multiplies<U>());
  all["neg.s" + width] = lanewise<U>(std::negate<U>());
  all["div.u" + width] = lanewise<U, U>([](U a, U b) { return a / divisor(b); });
  all["rem.u" + width] = lanewise<U, U>([](U a, U b) { return a % divisor(b); });
  all["min.u" + width] = lanewise<U, U>([](U a, U b) { return std::min(a, b); });
  all["max.u" + width] = lanewise<U, U>([](U a, U b) { return std::max(a, b); });
  all["and.b" + width] = lanewise<U, U>(std::bit_and<U>());
  all["or.b" + width] = lanewise<U, U>(std::bit_or<U>());
  all["xor.b" + width] = lanewise<U, U>(std::bit_xor<U>());
  all["not.b" + width] = lanewise<U>(std::bit_not<U>());
  all["shl.b" + width] =
      lanewise<U, uint32_t>([](U a, uint32_t by) { return by < kBits ? a << by : 0; });
  all["shr.u" + width] =
      lanewise<U, uint32_t>([](U a, uint32_t by) { return by < kBits ? a >> by : 0; });
  all["shr.s" + width] =
      lanewise<S, uint32_t>([](S a, uint32_t by) { return a >> (by < kBits ? by : kBits - 1); });
}

template <class F>
void add_floats(Operations& all, const std::string& type) {
  add_moves<F>(all, type);
  add_comparisons<F>(all, type);
  // These comparisons are true for NaN.
  all["setp.ltu." + type] = lanewise<F, F>([](F a, F b) { return !(a >= b); });
  all["setp.leu." + type] = lanewise<F, F>([](F a, F b) { return !(a > b); });
  all["setp.gtu." + type] = lanewise<F, F>([](F a, F b) { return !(a <= b); });
  all["setp.geu." + type] = lanewise<F, F>([](F a, F b) { return !(a < b); });
  all["add.rn." + type] = lanewise<F, F>(std::plus<F>());
  all["sub.rn." + type] = lanewise<F, F>(std::minus<F>());
  all["mul.rn." + type] = lanewise<F, F>(std::multiplies<F>());
  all["div.rn." + type] = lanewise<F, F>(std::divides<F>());
  all["fma.rn." + type] = lanewise<F, F, F>([](F a, F b, F c) { return std::fma(a, b, c); });
  all["neg." + type] = lanewise<F>(std::negate<F>());
  all["abs." + type] = lanewise<F>([](F a) { return std::abs(a); });
  all["max." + type] = lanewise<F, F>([](F a, F b) { return std::fmax(a, b); });
  all["copysign." + type] = lanewise<F, F>([](F sign, F a) { return std::copysign(a, sign); });
  all["sqrt.rn." + type] = lanewise<F>([](F a) { return std::sqrt(a); });
  all["rcp.rn." + type] = lanewise<F>([](F a) { return 1 / a; });
  all["rcp.approx.ftz." + type] = all["rcp.rn." + type];
}

// `volatile` keeps the computation between the two changes of the mode.
float fma_rounded(int mode, float a, float b, float c) {
  const volatile float factor = a;
  std::fesetround(mode);
  const volatile float result = std::fma(factor, b, c);
  std::fesetround(FE_TONEAREST);
  return result;
}

// CUDA builds exp and log1p of floats from these.
void add_parts_of_functions(Operations& all) {
  all["ex2.approx.ftz.f32"] = lanewise<float>([](float a) { return std::exp2(a); });
  all["add.rz.f32"] =
      lanewise<float, float>([](float a, float b) { return fma_rounded(FE_TOWARDZERO, a, 1, b); });
  all["fma.rm.f32"] = lanewise<float, float, float>(
      [](float a, float b, float c) { return fma_rounded(FE_DOWNWARD, a, b, c); });
}

template <class To, class From>
Operation conversion() {
  return lanewise<From>([](From a) { return static_cast<To>(a); });
}

void add_conversions(Operations& all) {
  all["cvta.to.global.u64"] = conversion<uint64_t, uint64_t>();
  all["cvt.u32.u64"] = conversion<uint32_t, uint64_t>();
  all["cvt.u64.u32"] = conversion<uint64_t, uint32_t>();
  all["cvt.f64.f32"] = conversion<double, float>();
  all["cvt.rn.f32.f64"] = conversion<float, double>();
  all["cvt.rn.f32.s32"] = conversion<float, int32_t>();
  all["cvt.rn.f32.u64"] = conversion<float, uint64_t>();
  all["cvt.rn.f64.u64"] = conversion<double, uint64_t>();
  all["cvt.rn.f64.s64"] = conversion<double, std::int64_t>();
  all["cvt.rni.s64.f64"] = lanewise<double>([](double a) {
    require(std::abs(a) < 0x1p63, "a kernel rounds a number that no integer holds");
    return static_cast<uint64_t>(std::llrint(a));
  });
  all["cvt.rni.f32.f32"] = lanewise<float>([](float a) { return std::nearbyint(a); });
  all["cvt.rzi.f32.f32"] = lanewise<float>([](float a) { return std::trunc(a); });
  all["cvt.sat.f32.f32"] = lanewise<float>([](float a) { return a > 0 ? std::min(a, 1.0f) : 0; });
  all["cvt.rzi.u64.f64"] = lanewise<double>([](double a) {
    if (a >= 0x1p64) return ~uint64_t{0};
    return a > 0 ? static_cast<uint64_t>(a) : 0;
  });
}

void unpack(const Instruction& instruction, WarpState& warp) {
  Register &low = operand(instruction, warp, 0), &high = operand(instruction, warp, 1);
  const Register& whole = operand(instruction, warp, 2);
  for_each_lane(warp.active, [&](unsigned lane) {
    low[lane] = static_cast<uint32_t>(whole[lane]);
    high[lane] = whole[lane] >> 32;
  });
}

}  // namespace

void add_arithmetic(Operations& all) {
  add_integers<uint32_t>(all);
  add_integers<uint64_t>(all);
  add_floats<float>(all, "f32");
  add_floats<double>(all, "f64");
  add_parts_of_functions(all);
  add_conversions(all);
  all["setp.eq.s16"] = lanewise<std::int16_t, std::int16_t>(std::equal_to<>());
  all["and.pred"] = lanewise<bool, bool>(std::logical_and<>());
  all["or.pred"] = lanewise<bool, bool>(std::logical_or<>());
  all["not.pred"] = lanewise<bool>(std::logical_not<>());
  all["mul.wide.u32"] = lanewise<uint32_t, uint32_t>(std::multiplies<uint64_t>());
  all["mov.b64.pack"] =
      lanewise<uint32_t, uint32_t>([](uint64_t low, uint64_t high) { return low | high << 32; });
  all["mov.b64.unpack"] = unpack;
}

}  // namespace starling::stand_in
