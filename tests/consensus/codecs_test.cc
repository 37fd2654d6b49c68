// Codecs, and mixes of vectors that travel compressed.
#include "consensus/mixing/codec.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <limits>

#include "tests/consensus/scenario.h"
#include "tests/sweeps.h"

namespace starling::mixing {
inline void PrintTo(const CodecEntry& entry, std::ostream* out) { *out << entry.name; }
}  // namespace starling::mixing

namespace starling::tests::codecs_test {
namespace {

class EveryCodec : public ::testing::TestWithParam<CodecEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryCodec,
                         ::testing::ValuesIn(all_codecs().begin(), all_codecs().end()),
                         [](const auto& entry) { return std::string(entry.param.name); });

// With `skew` above 0, few values are much larger than the others.
std::vector<double> skewed(std::size_t size, double skew, RandomStream& draw) {
  std::vector<double> v;
  for (std::size_t k = 0; k < size; ++k)
    v.push_back(draw.normal() * std::exp(skew * draw.normal()));
  return v;
}

// C(v) as the sender knows it.
std::vector<double> sent(const Codec& codec, std::vector<double> v, std::uint64_t round) {
  Encoded encoded;
  encoded.begin(codec, {v.size(), v.size()}, round);
  encoded.write(0, v.data());
  return v;
}

TEST_P(EveryCodec, ContractsSkewedVectorsAsDeclared) {
  RandomStream draw(3, Purpose::test);
  for (const double skew : {0.0, 1.0, 3.0})
    for (const int bits : {1, 2, 5})
      for (const std::size_t size : {7u, 300u, 5000u}) {
        if (size > 300 && !full_sweeps() && (skew != 1 || bits != 2)) continue;
        const Codec codec{&GetParam(), bits, 0.1, 1, 9};
        double lost = 0;
        constexpr int kRounds = 300;
        for (std::uint64_t round = 0; round < kRounds; ++round) {
          const std::vector<double> v = skewed(size, skew, draw), c = sent(codec, v, round);
          double error = 0, whole = 0;
          for (std::size_t k = 0; k < size; ++k) {
            error += std::pow(codec.share() * c[k] - v[k], 2);
            whole += v[k] * v[k];
          }
          lost += error / whole / kRounds;
        }
        // These lose as much as they declare, so their mean of 300 rounds may be above.
        const bool tight = codec.entry->name == "random_k" || codec.entry->name == "projection";
        const double noise = tight ? 5 * 0.3 / std::sqrt(kRounds) : 0;
        EXPECT_LE(lost, 1 - codec.entry->delta(codec) + noise)
            << "skew " << skew << ", bits " << bits << ", size " << size;
      }
}

TEST_P(EveryCodec, HasTheRightMeanIfItIsUnbiased) {
  if (!GetParam().unbiased) return;
  RandomStream draw(4, Purpose::test);
  const Codec codec{&GetParam(), 2, 0.1, 1, 9};
  const std::vector<double> v = skewed(300, 1, draw);
  std::vector<double> sum(v.size());
  double norm = 0, error = 0;
  constexpr int kRounds = 4000;
  for (int round = 0; round < kRounds; ++round) {
    const auto c = sent(codec, v, static_cast<std::uint64_t>(round));
    for (std::size_t k = 0; k < v.size(); ++k) sum[k] += c[k];
  }
  for (std::size_t k = 0; k < v.size(); ++k) {
    norm += v[k] * v[k];
    error += std::pow(sum[k] / kRounds - v[k], 2);
  }
  const double variance = (1 / codec.entry->delta(codec) - 1) * norm;
  EXPECT_LT(error, 1.5 * variance / kRounds);
}

// In chunks, as frames carry them, and with values that no codec can represent.
TEST_P(EveryCodec, GivesNeighborsWhatTheSenderExpects) {
  RandomStream draw(5, Purpose::test);
  constexpr double kInfinity = std::numeric_limits<double>::infinity();
  for (const std::size_t size : {1u, 2u, 31u, 256u, 1000u}) {
    const Chunks chunks{size, 300};
    for (const double odd : {1.0, 0.0, 1e-42, kInfinity, std::nan("")}) {
      std::vector<double> v = skewed(size, 1, draw), received(size);
      for (double& value : v) value *= odd;
      Encoded encoded;
      encoded.begin({&GetParam(), 3, 0.2, 1, 9}, chunks, 17);
      for (std::uint32_t c = 0; c < chunks.count(); ++c) {
        encoded.write(c, v.data() + chunks.begin(c));
        const auto bytes = encoded.chunk(c);
        EXPECT_LE(bytes.size(), 4 * chunks.size(c) + 11);
        encoded.read(c, bytes.data(), received.data() + chunks.begin(c));
      }
      for (std::size_t k = 0; k < size; ++k)
        EXPECT_TRUE(v[k] == received[k] || (std::isnan(v[k]) && std::isnan(received[k])));
      EXPECT_EQ(std::isfinite(odd),
                std::all_of(v.begin(), v.end(), [](double x) { return std::isfinite(x); }));
      EXPECT_TRUE(odd != 0 || v == std::vector<double>(size)) << "exactly zero";
    }
  }
}

Settings with_codec(Settings settings, std::string_view codec, double gamma = 0, int bits = 2) {
  settings.compression.codec = codec;
  settings.compression.gamma = gamma;
  settings.compression.bits = bits;
  return settings;
}

TEST_P(EveryCodec, LetsTheNodesAgreeOnTheMean) {
  Settings settings = with_codec(settings_of("average"), GetParam().name);
  settings.compression.bits = 4;
  for (const char* kind : {"ring", "star", "complete", "torus"}) {
    const Graph graph = graph_of(kind, 9);
    Rows inputs(9, full_sweeps() ? 500 : 150);
    RandomStream draw(6, Purpose::test);
    for (Eigen::Index k = 0; k < inputs.size(); ++k) inputs.data()[k] = draw.normal();
    Scenario<double> scenario(settings, graph, R"({"kind":"vectors"})", uneven_samples(9), &inputs);
    const Eigen::VectorXd mean = pi_mean(scenario, inputs);
    // The rate is proportional to gamma.
    const Rows x =
        state_of(*scenario.after(scenario.parameters.codec.gamma < 0.09 ? 3000 : 1500), 9);
    EXPECT_LT((pi_mean(scenario, x) - mean).norm(), 1e-11) << kind;
    EXPECT_LT((x.rowwise() - mean.transpose()).norm(), 1e-3 * inputs.norm()) << kind;
  }
}

// SplitMix64 with Box-Muller, as in the program that counted the rounds.
class ReferenceNormals {
 public:
  double next() {
    const double one = uniform(), other = uniform();
    return std::sqrt(-2 * std::log(1 - one)) * std::cos(2 * M_PI * other);
  }

 private:
  double uniform() {
    std::uint64_t z = state_ += 0x9e3779b97f4a7c15;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
    z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
    return std::ldexp(static_cast<double>((z ^ (z >> 31)) >> 11), -53);
  }
  std::uint64_t state_ = 4;
};

// CHOCO-Gossip of 25 nodes on a ring, until the disagreement is 1e-6 of its start.
TEST(Choco, NeedsTheRoundsOfTheReference) {
  Rows inputs(25, 200);
  ReferenceNormals draw;
  for (Eigen::Index k = 0; k < inputs.size(); ++k) inputs.data()[k] = draw.next();
  const auto disagreement = [](const Rows& x) { return (x.rowwise() - x.colwise().mean()).norm(); };
  struct {
    const char* codec;
    double gamma;
    int rounds, tolerance;
  } const cases[] = {{"float32", 1, 597, 0},
                     {"sign", .5, 1183, 0},
                     {"top_k", .3, 1983, 0},
                     {"top_k", .2, 2983, 0},
                     {"qsgd", .7, 846, 17}};  // random: 2 %
  for (const auto& c : cases) {
    Scenario<double> scenario(with_codec(settings_of("average"), c.codec, c.gamma, 5),
                              graph_of("ring", 25), R"({"kind":"vectors"})", {}, &inputs);
    const auto left = [&](int rounds) {
      return disagreement(state_of(*scenario.after(static_cast<std::uint64_t>(rounds)), 25)) /
             disagreement(inputs);
    };
    EXPECT_GT(left(c.rounds - c.tolerance - 1), 1e-6) << c.codec << " " << c.gamma;
    EXPECT_LE(left(c.rounds + c.tolerance), 1e-6) << c.codec << " " << c.gamma;
  }
}

const char* kEasyQuadratic = R"({"kind":"reference_quadratic","dimension":20,"kappa":10})";

// LEAD: without a codec, exact_diffusion needs 117 and 199 steps, too.
TEST(ExactDiffusionWithACodec, NeedsTheStepsOfTheReference) {
  for (const auto& [bits, target, steps] : {std::tuple(2, 1e-6, 117), std::tuple(2, 1e-10, 200),
                                            std::tuple(4, 1e-6, 117), std::tuple(4, 1e-10, 199)}) {
    Settings settings = with_codec(settings_of("exact_diffusion", 1), "dither", 1, bits);
    settings.stop.relative_error = target;
    Scenario<double> scenario(settings, graph_of("ring", 8), kEasyQuadratic);
    const auto executor = scenario.start();
    EXPECT_EQ(executor->run(), RunStatus::converged);
    EXPECT_NEAR(static_cast<double>(executor->runner(0).progress().step), steps, 3);
  }
}

// BEER, with the automatic step size and gamma.
TEST_P(EveryCodec, LetsGradientTrackingReachTheOptimum) {
  for (const char* kind : {"ring", "star", "complete"}) {
    Settings settings = with_codec(settings_of("gradient_tracking"), GetParam().name, 0, 5);
    settings.stop.relative_error = 1e-9;
    settings.stop.steps = 100'000;
    Scenario<double> scenario(settings, graph_of(kind, 6), kEasyQuadratic);
    EXPECT_EQ(scenario.start()->run(), RunStatus::converged) << kind;
  }
}

// The reference mixes before its step, so the counts are close, but not equal.
TEST(Beer, NeedsAboutTheStepsOfTheReference) {
  for (const auto& [keep, eta, gamma, steps] :
       {std::tuple(.25, .05, .2, 2280), std::tuple(.1, .02, .1, 5711)}) {
    Settings settings = with_codec(settings_of("gradient_tracking", eta), "top_k", gamma);
    settings.compression.keep = keep;
    settings.stop.relative_error = 1e-6;
    Scenario<double> scenario(settings, graph_of("ring", 8), kEasyQuadratic);
    EXPECT_NEAR(static_cast<double>(scenario.after(9000)->runner(0).progress().step), steps,
                0.01 * steps);
  }
}

TEST(LowRank, KeepsAMatrixOfLowRank) {
  RandomStream draw(7, Purpose::test);
  const std::vector<double> a = skewed(160, 0, draw);
  std::vector<double> v;
  for (std::size_t k = 0; k < 1600; ++k)
    v.push_back(a[k / 40] * a[40 + k % 40] + a[80 + k / 40] * a[120 + k % 40]);
  const std::vector<double> c = sent({find_codec("low_rank")}, v, 1);  // rank 2
  for (std::size_t k = 0; k < v.size(); ++k) EXPECT_NEAR(c[k], v[k], 0.1);
}

// Two magnitudes fit two levels exactly, so only the positions can be wrong.
TEST(Sparse, KeepsTheLargestValuesOfEachBlock) {
  RandomStream draw(8, Purpose::test);
  for (const double keep : {0.001, 0.03, 0.25, 0.6, 1.0}) {
    std::vector<double> v, expected;
    for (const std::size_t size : {4096u, 4096u, 777u}) {
      std::vector<double> block(size, 0.25);
      for (std::size_t k = 0; static_cast<double>(k) < keep * static_cast<double>(size); ++k)
        block[k] = (k % 3 == 0 ? 5 : 2) * (draw.below(2) == 0 ? 1 : -1);
      shuffle(block, draw);
      v.insert(v.end(), block.begin(), block.end());
    }
    for (const double value : v) expected.push_back(value == 0.25 ? 0 : value);
    EXPECT_EQ(sent({find_codec("sparse"), 2, keep}, v, 1), expected) << keep;
  }
}

TEST(Sparse, SendsSignsAndTheMeanMagnitudeWithOneBit) {
  const std::vector<double> v = {1, -9, 0, 2, 3, -1, 6, 0.5}, expected = {0, -6, 0, 0, 6, 0, 6, 0};
  EXPECT_EQ(sent({find_codec("sparse"), 1, 0.375}, v, 1), expected);
}

TEST(Sparse, NeedsLessThanOneBitAboveTheEntropyOfEachPosition) {
  constexpr std::size_t kValues = 1 << 20;
  for (const double keep : {0.04, 0.1, 0.3}) {
    const Codec codec{find_codec("sparse"), 2, keep};
    const double entropy = -keep * std::log2(keep) - (1 - keep) * std::log2(1 - keep);
    const double bits = 8.0 * static_cast<double>(codec.entry->bytes(codec, kValues)) / kValues;
    EXPECT_GT(bits, entropy + 2 * keep);
    EXPECT_LT(bits, entropy + 3 * keep + 64.0 / 4096);
  }
}

TEST(Sparse, LetsTheNodesAgreeWithFewBits) {
  for (const int bits : {1, 2})
    for (const char* kind : {"ring", "star", "complete"}) {
      Rows inputs(9, 500);
      RandomStream draw(6, Purpose::test);
      for (Eigen::Index k = 0; k < inputs.size(); ++k) inputs.data()[k] = draw.normal();
      Scenario<double> scenario(with_codec(settings_of("average"), "sparse", 0, bits),
                                graph_of(kind, 9), R"({"kind":"vectors"})", {}, &inputs);
      const Rows x = state_of(*scenario.after(1500), 9);
      EXPECT_LT((x.rowwise() - inputs.colwise().mean()).norm(), 1e-3 * inputs.norm())
          << kind << ", bits " << bits;
    }
}

// CHOCO-SGD ends where dgd_atc ends with I + gamma (W - I).
TEST(DgdWithACodec, HasTheBiasOfTheReference) {
  Settings settings = with_codec(settings_of("dgd_atc", .05), "top_k", .3);
  settings.compression.keep = 0.25;
  Scenario<double> scenario(settings, graph_of("ring", 8), kEasyQuadratic);
  const Eigen::VectorXd optimum = scenario.quadratic_optimum();
  const Rows x = state_of(*scenario.after(4000), 8);
  EXPECT_NEAR((x.rowwise() - optimum.transpose()).norm() / (std::sqrt(8.0) * optimum.norm()), .387,
              5e-4);
}

class EveryExactAlgorithmWithCodecs : public ::testing::TestWithParam<AlgorithmEntry> {};
std::vector<AlgorithmEntry> exact_with_codecs() {
  std::vector<AlgorithmEntry> found;
  for (const AlgorithmEntry& entry : all_algorithms())
    if (entry.codecs && entry.exact && !entry.needs_inputs) found.push_back(entry);
  return found;
}
INSTANTIATE_TEST_SUITE_P(Registry, EveryExactAlgorithmWithCodecs,
                         ::testing::ValuesIn(exact_with_codecs()),
                         [](const auto& entry) { return std::string(entry.param.name); });

TEST_P(EveryExactAlgorithmWithCodecs, NeedsHardlyMoreStepsThanWithout) {
  struct {
    const char* kind;
    NodeId nodes;
    const char* objective;
  } const cases[] = {{"ring", 8, kQuadratic},
                     {"path", 2, kQuadratic},
                     {"star", 9, kEasyQuadratic},
                     {"torus", 16, kEasyQuadratic},
                     {"barbell", 12, kEasyQuadratic}};
  for (const auto& c : cases) {
    const auto steps = [&](const char* codec) {
      Settings settings = with_codec(settings_of(GetParam().name, 0, "none", 1), codec);
      settings.stop.relative_error = 1e-9;
      settings.stop.steps = 20000;
      Scenario<double> scenario(settings, graph_of(c.kind, c.nodes), c.objective);
      const auto executor = scenario.start();
      EXPECT_EQ(executor->run(), RunStatus::converged) << codec << " on " << c.kind;
      return static_cast<double>(executor->runner(0).progress().step);
    };
    const double without = steps("none");
    for (const char* codec : {"dither", "bfloat16"})
      EXPECT_LT(steps(codec), 1.1 * without + 10) << codec << " on " << c.kind << ": " << without;
  }
}

// A switch keeps the states of the algorithm. Only the copies begin again.
TEST(CompressedMixes, ContinueAfterAChangeOfTheGraph) {
  const Settings settings = with_codec(settings_of("exact_diffusion"), "dither");
  Scenario<double> scenario(settings, graph_of("ring", 16), kEasyQuadratic);
  Scenario<double> torus(settings, graph_of("torus", 16), kEasyQuadratic);
  const auto next = std::make_shared<PlannedSwitch>(
      PlannedSwitch{1, 40, "torus", torus.parameters, torus.settings});
  scenario.settings.stop.steps = 600;
  const auto executor = scenario.start();
  executor->plan_switches({next});
  executor->run();
  ASSERT_TRUE(executor->runner(3).switched());
  const Rows x = state_of(*executor, 16);
  EXPECT_LT((x.rowwise() - scenario.quadratic_optimum().transpose()).norm(), 1e-9);
}

TEST(CompressedMixes, AreRefusedWhereTheyCannotWork) {
  const auto refused = [](const char* algorithm, const char* codec, GraphNature nature,
                          auto change) {
    Settings settings = with_codec(settings_of(algorithm), codec);
    change(settings);
    return refusal(settings, *find_algorithm(algorithm), nature).value_or("accepted");
  };
  const auto nothing = [](Settings&) {};
  using enum GraphNature;
  EXPECT_EQ(refused("exact_diffusion", "dither", static_symmetric, nothing), "accepted");
  EXPECT_EQ(refused("mudag", "none", static_symmetric, nothing), "accepted");
  struct {
    std::string text, key, use;
  } const cases[] = {
      {refused("mudag", "dither", static_symmetric, nothing), "shared.algorithm.kind", "opapc"},
      {refused("exact_diffusion", "top_k", static_symmetric, nothing), "shared.algorithm.kind",
       "dgd_atc"},
      {refused("dgd_atc", "zip", static_symmetric, nothing), "shared.compression.codec", ""},
      {refused("dgd_atc", "sign", changing_symmetric, nothing), "shared.topology", "static"},
      {refused("dgd_atc", "sign", static_symmetric,
               [](Settings& s) { s.mixing.acceleration = "chebyshev"; }),
       "shared.mixing.acceleration", "none"},
      {refused("dgd_atc", "sign", static_symmetric, [](Settings& s) { s.mixing.steps = 3; }),
       "shared.mixing.steps", "1"},
      {refused("dgd_atc", "sign", static_symmetric,
               [](Settings& s) { s.mixing.aggregator = "krum"; }),
       "shared.mixing.aggregator", "none"},
      {refused("average", "sign", static_symmetric,
               [](Settings& s) { s.synchrony.mode = "async"; }),
       "shared.synchrony.mode", "bsp"},
  };
  for (const auto& [text, key, use] : cases) {
    EXPECT_TRUE(text.starts_with(key)) << text;
    const auto advice = text.find("use ");
    EXPECT_EQ(advice == std::string::npos, use.empty()) << text;
    EXPECT_TRUE(use.empty() || text.find(use, advice) != std::string::npos) << text;
  }
}

}  // namespace
}  // namespace starling::tests::codecs_test
