// The arithmetic and the trees of programs that mix in place, each against its own oracle.

#include <gtest/gtest.h>

#include <Eigen/Dense>
#include <bit>
#include <cmath>
#include <numeric>

#include "consensus/execution/derive_parameters.h"

#include "tests/node/gossip_job.h"

namespace starling::tests::program_mixing {

using namespace embedding;
using Values = SimProgram::Values;

template <class Half>
void expect_conversions_of(ValueType type) {
  const auto narrowed = [type](float value) {
    std::uint16_t bits = 0;
    narrow(type, &value, 1, reinterpret_cast<std::byte*>(&bits));
    return bits;
  };
  for (std::uint32_t all = 0; all <= 0xffff; ++all) {
    const auto bits = static_cast<std::uint16_t>(all);
    const float expected = static_cast<float>(Eigen::numext::bit_cast<Half>(bits));
    float wide = 0;
    widen(type, reinterpret_cast<const std::byte*>(&bits), 1, &wide);
    ASSERT_EQ(find_not_finite(type, std::as_bytes(std::span(&bits, 1))).has_value(),
              !std::isfinite(expected));
    ASSERT_EQ(std::isnan(wide), std::isnan(expected));
    if (std::isnan(expected)) continue;
    ASSERT_EQ(std::bit_cast<std::uint32_t>(wide), std::bit_cast<std::uint32_t>(expected));
    if (std::isinf(expected)) continue;
    // The value, the tie between it and the next one, and both sides of that tie.
    const float next =
        static_cast<float>(Eigen::numext::bit_cast<Half>(static_cast<std::uint16_t>(bits + 1)));
    const float tie = std::isinf(next) ? expected * (1 + 0x1p-12f) : expected / 2 + next / 2;
    for (const float value : {expected, tie, std::nextafter(tie, 0.0f), std::nextafter(tie, next)})
      ASSERT_EQ(narrowed(value), Eigen::numext::bit_cast<std::uint16_t>(Half(value))) << value;
  }
}

TEST(ValueTypes, EveryValueOfSixteenBitsConvertsAsInEigen) {
  expect_conversions_of<Eigen::half>(ValueType::float16);
  expect_conversions_of<Eigen::bfloat16>(ValueType::bfloat16);
}

TEST(ValueTypes, TheFirstValueThatIsNotFiniteIsFoundAtEveryPlace) {
  for (std::size_t size = 1; size < 50; ++size)
    for (std::size_t at = 0; at < size; ++at) {
      std::vector<float> x(size, std::numeric_limits<float>::max());
      EXPECT_FALSE(find_not_finite(ValueType::float32, std::as_bytes(std::span(x))));
      x[at] = at % 2 ? -INFINITY : NAN;
      EXPECT_EQ(find_not_finite(ValueType::float32, std::as_bytes(std::span(x))), at);
    }
}

TEST(ValueTypes, AChangeInBfloat16KeepsTheDigitsOfTheModel) {
  std::vector<float> model(37), x(37);
  for (std::size_t k = 0; k < x.size(); ++k) {
    model[k] = 1000 + static_cast<float>(k);
    x[k] = model[k] + std::sin(static_cast<float>(k));
  }
  const std::vector<float> before = model;
  std::vector<std::byte> change(2 * x.size());
  narrow_change(x.data(), model.data(), x.size(), change.data());
  EXPECT_TRUE(add_narrow_change(change.data(), x.size(), model.data()));
  for (std::size_t k = 0; k < x.size(); ++k)
    EXPECT_EQ(model[k], before[k] + static_cast<float>(Eigen::bfloat16(x[k] - before[k])));
  model[20] = INFINITY;
  EXPECT_FALSE(add_narrow_change(change.data(), x.size(), model.data()));
}

// In bfloat16, 256 + 1 is 256.
TEST(ValueTypes, HalfValuesAddUpInFloat32) {
  const Eigen::bfloat16 own(256), other(264);
  const std::vector<const std::byte*> others(4, reinterpret_cast<const std::byte*>(&other));
  const std::vector<double> weights(4, 0.125);
  Eigen::bfloat16 mean;
  EXPECT_TRUE(combine(ValueType::bfloat16,
                      {reinterpret_cast<const std::byte*>(&own), others, weights}, 1,
                      reinterpret_cast<std::byte*>(&mean)));
  EXPECT_EQ(static_cast<float>(mean), 260);
}

std::optional<Label> decoded(const LabelWords& words) {
  return decode_label(std::as_bytes(std::span(words)));
}

// These words belong to the wire version.
TEST(Labels, EachMessageHasItsWords) {
  const auto bits = [](double value) { return std::bit_cast<std::uint64_t>(value); };
  const Collective mix{Kind::mix, 0, 5, 9, ValueType::float32};
  const Collective mean{Kind::mean, 7, 0, 9, ValueType::float16};
  const std::pair<Label, LabelWords> cases[] = {
      {{mix.at(4)}, {0x0303, 0, 5, 9, 0, 0, 0, 4}},
      {{mix, message::Begun{true, 6, {1, 2, 3}}}, {0x300030303, 6ul << 32, 5, 9, 0, 0, 0, 0, 1, 2}},
      {{mean, message::Segment{true, 2.5, true, {3, 4}}}, {0x01010104, 7, 0, 9, bits(2.5), 3, 4}},
      {{mean, message::Segment{false, 2.5, false, {}, {}, {40, 8, 2}}},
       {0x020104, 7 + (2ul << 32), 0, 9, bits(2.5), 0, 0, 0, 0, 0, 40, 8}},
      {{mix, message::Request{8, 2, true, 3}}, {0x01040303, 8 + (3ul << 32), 5, 9, bits(2)}},
      {{mix, message::Reply{8, 1.5}}, {0x050303, 8, 5, 9, bits(1.5)}},
      {{mix, message::Decline{8}}, {0x060303, 8, 5, 9}}};
  for (const auto& [label, words] : cases) {
    EXPECT_EQ(encode_label(label), words);
    ASSERT_TRUE(decoded(words));
    EXPECT_EQ(decoded(words)->collective, label.collective);
    EXPECT_EQ(decoded(words)->body.index(), label.body.index());
  }
}

TEST(Labels, OnlyWhatANodeWritesIsRead) {
  const Collective mean{Kind::mean, 7, 0, 9, ValueType::float16};
  const LabelWords words = encode_label({mean, message::Segment{true, 2.5, true}});
  EXPECT_EQ(on_wire(words).size(), 40u);
  EXPECT_EQ(encode_label(decode_label(on_wire(words)).value()), words);
  EXPECT_FALSE(decode_label(on_wire(words).first(39)));
  for (std::size_t byte = 0; byte < 4; ++byte) {
    LabelWords wrong = words;
    wrong[0] |= std::uint64_t{0x80} << 8 * byte;
    EXPECT_FALSE(decoded(wrong)) << byte;
  }
  for (const double weight : {-1.0, std::nan(""), HUGE_VAL})
    EXPECT_FALSE(decoded(encode_label({mean, message::Segment{true, weight}}))) << weight;
  LabelWords with_ticket = encode_label({mean, message::Decline{}});  // only a request has one
  with_ticket[1] |= 1ul << 32;
  EXPECT_FALSE(decoded(with_ticket));
}

TEST(DefaultWindow, OnShortLinksANodeHoldsAFewChunksOfALongVector) {
  for (const std::string mixer : {"auto", "chebyshev"}) {
    GossipJob job({"shared.topology.nodes=4", "shared.mixing.acceleration=" + mixer}, 1,
                  links_of(1e-4));
    job.size = 4'000'000;
    job.continues = [](const GossipJob::Process& p) { return p.calls < 2; };
    job.run();
    EXPECT_NEAR(job.expect_one_model()[0], 0.25, 1e-12);
    for (const GossipJob::Process& process : job.processes)
      EXPECT_LT(process.program->most_bytes_of_chunks(), job.size * sizeof(double) / 2) << mixer;
  }
}

// One mix of x_i[k] = sin(i + k). Returns the results, and the bytes that each node has sent.
std::pair<std::vector<Values>, std::vector<double>> mix_once(SimProgram::World& world,
                                                             std::size_t size) {
  const NodeId nodes = world.experiment.nodes();
  std::vector<Values> results(nodes);
  std::vector<std::unique_ptr<SimProgram>> programs;
  for (NodeId i = 0; i < nodes; ++i)
    programs.push_back(
        std::make_unique<SimProgram>(world, i, Values(size), [&, i](SimProgram& program, Values x) {
          if (program.step == 1) {
            results[i] = x;
            return world.after(1, [&program] { program.ask(EndRequest::stop); });
          }
          for (std::size_t k = 0; k < size; ++k) x[k] = std::sin(static_cast<double>(i + k));
          program.ask(Collective::Kind::mix, x);
        }));
  while (!std::ranges::all_of(programs, &SimProgram::ended) &&
         world.events.now() < std::chrono::minutes(1))
    world.events.step();
  std::vector<double> sent;
  for (const auto& program : programs) {
    EXPECT_EQ(program->end, "stopped");
    sent.push_back(static_cast<double>(program->bytes_sent) / static_cast<double>(8 * size));
  }
  return {results, sent};
}

TEST(TreeMean, EachNodeOfASymmetricGraphSendsWhatAnAllReduceSends) {
  for (const auto& [kind, nodes] : {std::pair("ring", 4),
                                    {"ring", 7},
                                    {"ring", 8},
                                    {"complete", 6},
                                    {"hypercube", 8},
                                    {"torus", 16},
                                    {"exponential", 12}}) {
    SCOPED_TRACE(kind + std::to_string(nodes));
    SimProgram::World world({std::string("shared.topology.kind=") + kind,
                             "shared.topology.nodes=" + std::to_string(nodes)},
                            1, {});
    const auto [results, sent] = mix_once(world, 4096 * static_cast<std::size_t>(nodes));
    const double least = 2.0 * (nodes - 1) / nodes;
    EXPECT_NEAR(std::accumulate(sent.begin(), sent.end(), 0.0) / nodes, least, 0.02);
    EXPECT_LT(std::ranges::max(sent), 1.1 * least);
    for (const Values& result : results) ASSERT_EQ(result, results[0]);
    for (std::size_t k = 0; k < results[0].size(); ++k) {
      double sum = 0;
      for (int i = 0; i < nodes; ++i) sum += std::sin(static_cast<double>(k) + i);
      ASSERT_NEAR(results[0][k], sum / nodes, 1e-15);
    }
  }
}

TEST(ExactWay, AProgramThatWaitsInFinishAddsItsChangeToEachNewerModel) {
  const auto stored = [](double x) { return copy_of(std::as_bytes(std::span(&x, 1))); };
  const Collective mix{.kind = Kind::mix, .count = 1, .type = ValueType::float64, .late = true};
  const Collective finish{Kind::finish, 0, 0, 1, ValueType::float64};
  ProgramState program;
  program.prepare(
      SimProgram::World::configure({"shared.topology.nodes=2", "shared.synchrony.mode=async"}), 0,
      ValueType::float64, stored(10));
  Way& way = *program.way;
  const auto expect_to_give = [&](double x) {
    const Transfer transfer = way.transfer(finish);
    EXPECT_TRUE(std::ranges::equal(transfer.input.bytes, stored(x).bytes)) << x;
    EXPECT_EQ(transfer.weight, 5);
  };
  program.calls->whole_model();
  const Storage own = stored(13);
  program.calls->accept({finish, own.bytes, 5});
  way.accept({finish, own.bytes, 5});
  expect_to_give(13);

  copy_bytes(stored(20).bytes, way.transfer(mix).output.bytes);
  way.commit({mix, 6, {}, {}});
  expect_to_give(23);

  History leader = program.calls->history();
  leader.collectives = leader.mixes = 7;
  way.catch_up(leader, {stored(40)});
  expect_to_give(43);
}

// The oracle is the recurrence of mixer.h with dense matrices.
TEST(ChunkGossip, NamedMixersApplyTheirPolynomial) {
  for (const char* mixer : {"shared.mixing.acceleration=chebyshev", "shared.mixing.steps=1",
                            "shared.mixing.acceleration=none"}) {
    SCOPED_TRACE(mixer);
    constexpr NodeId kNodes = 7;
    constexpr std::size_t kSize = 1000;
    SimProgram::World world(
        {"shared.topology.nodes=7", "shared.chunk=256", "local.link_window=1024", mixer}, 1,
        uneven_links());
    const auto [results, sent] = mix_once(world, kSize);
    const Settings& settings = world.config.shared;
    const Mixing mixing = make_mixing(settings, world.experiment.graph, nullptr, Values(kNodes, 1));
    const NodeRecord record = propose(settings, mixing, {}, 0);
    const MixPlan plan = execution::agree(settings, mixing, {&record, 1}).mix;
    Eigen::MatrixXd pull = Eigen::MatrixXd::Zero(kNodes, kNodes), y(kNodes, kSize);
    for (NodeId i = 0; i < kNodes; ++i) {
      for (std::size_t k = 0; k < kSize; ++k)
        y(i, static_cast<Eigen::Index>(k)) = std::sin(static_cast<double>(i + k));
      for (std::size_t j = 0; j < 2; ++j) {
        pull(i, mixing.matrix.graph.neighbors(i)[j]) = plan.scale * mixing.matrix.row(i)[j];
        pull(i, i) -= plan.scale * mixing.matrix.row(i)[j];
      }
    }
    Eigen::MatrixXd before = y;
    for (const double omega : plan.omega) {
      const Eigen::MatrixXd plain = y + pull * y;
      before = omega == 0 ? plain : Eigen::MatrixXd(before + omega * (plain - before));
      y.swap(before);
    }
    EXPECT_NE(results[0], results[3]) << "gossip is not the exact mean";
    for (NodeId i = 0; i < kNodes; ++i)
      for (std::size_t k = 0; k < kSize; ++k)
        ASSERT_NEAR(results[i][k], y(i, static_cast<Eigen::Index>(k)), 1e-14);
  }
}

}  // namespace starling::tests::program_mixing
