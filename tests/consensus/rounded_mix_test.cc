// Gossip with 16 bits per value, beside the same steps without rounding.
#include "consensus/program/short_mix.h"

#include <gtest/gtest.h>

#include <bit>
#include <cmath>

#include "consensus/mixing/chebyshev.h"
#include "tests/consensus/scenario.h"

namespace starling::tests::rounded_mix_test {

namespace {

using Words = std::vector<std::uint64_t>;
using Values = Eigen::MatrixXd;  // a column for each node

struct Nodes {
  Nodes(std::string_view kind, NodeId count)
      : matrix(make_mixing_matrix("metropolis", graph_of(kind, count))), mixes(count) {
    const Spectrum ends = spectrum(matrix);
    plan = chebyshev_mix(ends, static_cast<int>(chebyshev_steps(ends, 0.05)));
  }

  Values mix(Values v, ShortMix::Copy copy) {
    std::vector<Words> now;
    for (NodeId i = 0; i < mixes.size(); ++i) {
      now.emplace_back(mixes[i].begin(v.col(i), copy));
      mixes[i].write_first(now[i].data());
    }
    std::vector<Words> next = now;
    for (const double omega : plan.omega) {
      for (NodeId i = 0; i < mixes.size(); ++i) {
        std::vector<const void*> sources;
        for (const NodeId j : matrix.graph.neighbors(i)) sources.push_back(now[j].data());
        is_finite &= mixes[i].step(plan.scale, omega, matrix.row(i), now[i].data(), sources, 0,
                                   now[i].size(), next[i].data());
      }
      now.swap(next);
    }
    for (NodeId i = 0; i < mixes.size(); ++i) std::ranges::copy(mixes[i].values(), v.col(i).data());
    return v;
  }

  MixingMatrix matrix;
  MixPlan plan;
  std::vector<ShortMix> mixes;
  bool is_finite = true;
};

double disagreement(const Values& v) { return (v.colwise() - v.rowwise().mean()).norm(); }

TEST(ShortMix, KeepsTheMeanAndContractsAtEveryMagnitude) {
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    RandomStream draw(seed, Purpose::test);
    Nodes nodes(std::array{"ring", "star", "path", "complete"}[seed % 4],
                static_cast<NodeId>(3 + draw.below(20)));
    const double unit = std::ldexp(1.0, static_cast<int>(draw.below(1600)) - 800);
    Values v(1 + draw.below(50), nodes.mixes.size());
    for (double& value : v.reshaped()) value = draw.normal() * std::exp(2 * draw.normal());
    const Values mixed = nodes.mix(unit * v, static_cast<ShortMix::Copy>(seed % 3)) / unit;
    EXPECT_LE((mixed - v).rowwise().mean().norm(), 1e-14 * v.norm()) << seed;
    EXPECT_LE(disagreement(mixed), 0.052 * disagreement(v)) << seed;
    EXPECT_TRUE(nodes.is_finite);
  }
}

TEST(ShortMix, OnlyAKeptCopyBringsModelsTogetherToTheLastDigits) {
  for (const auto copy : {ShortMix::Copy::kept, ShortMix::Copy::none}) {
    Nodes nodes("ring", 8);
    RandomStream draw(1, Purpose::test);
    Values v(10, 8);
    for (double& value : v.reshaped()) value = 5 + draw.normal();
    for (int k = 0; k < 14; ++k) v = nodes.mix(v, copy);
    EXPECT_EQ(disagreement(v) < 1e-13 * v.norm(), copy == ShortMix::Copy::kept);
  }
}

TEST(ShortMix, AValueThatIsNotFiniteShowsInItsWordAndReachesAllNodes) {
  for (const double broken : {double{NAN}, -HUGE_VAL}) {
    Nodes nodes("ring", 4);
    Values v = Values::Ones(5, 4);
    v(2, 1) = broken;
    const Values mixed = nodes.mix(v, ShortMix::Copy::new_in_each_mix);
    EXPECT_FALSE(nodes.is_finite);
    EXPECT_FALSE(mixed.row(2).array().isFinite().any());
    Words words(nodes.mixes[0].begin(v.col(1), ShortMix::Copy::none));
    nodes.mixes[0].write_first(words.data());
    EXPECT_FALSE(std::isfinite(std::bit_cast<double>(words[0])));
    EXPECT_NEAR(std::bit_cast<double>(words[1]), 1.5, 0.5);
  }
}

}  // namespace

}  // namespace starling::tests::rounded_mix_test
