#include <gtest/gtest.h>
#include <cmath>
#include <cstring>
#include <numeric>
#include <set>

#include "tests/node/cluster_of_threads.h"
#include "tests/node/forwarding_transport.h"
#include "topology/dense.h"

namespace starling::tests::masked_sums_test {

namespace {

using Frames = std::vector<std::vector<std::uint64_t>>;

// Keeps the values of all DATA frames as the receiver sees them after decryption.
class TappedTransport final : public ForwardingTransport {
 public:
  TappedTransport(std::unique_ptr<Transport> inner, Frames& frames)
      : ForwardingTransport(std::move(inner)), frames_(frames) {}

  bool send(ConnectionId connection, std::span<const std::byte> head,
            const SharedBytes* payload) override {
    const DecodedFrame frame = cluster::decode(head, {});
    if (frame.header.type == FrameType::DATA && !frame.payload.empty())
      std::memcpy(frames_.emplace_back(frame.payload.size() / 8).data(), frame.payload.data(),
                  frame.payload.size());
    return inner_->send(connection, head, payload);
  }

 private:
  Frames& frames_;
};

// Whether some frame has a multiple of these values: as doubles, as words, or as limbs.
bool contain(const Frames& frames, const Column& secret) {
  for (const auto& frame : frames) {
    std::vector<double> doubles, words, limbs;
    for (const std::uint64_t word : frame) {
      doubles.push_back(std::bit_cast<double>(word));
      words.push_back(static_cast<double>(static_cast<std::int64_t>(word)));
    }
    for (std::size_t k = 1; k < doubles.size(); k += 2)
      limbs.push_back((doubles[k] < 0 ? doubles[k] + 0x1p31 : doubles[k] - 0x1p31) * 0x1p32 +
                      doubles[k - 1] + 0x1p31);
    for (const auto& values : {doubles, words, limbs})
      for (Eigen::Index at = 0; at + secret.size() <= std::ssize(values); ++at)
        if ((Eigen::Map<const Column>(values.data() + at, secret.size()).normalized() -
             secret.normalized())
                .norm() < 1e-6)
          return true;
  }
  return false;
}

constexpr NodeId kNodes = 5;

Graph graph_of(const char* kind) {
  GraphParameters parameters;
  parameters.nodes = kNodes;
  return make_graph(kind, parameters);
}

// Expects the bytes of lockstep, which has no masks. Returns what node 4 has sent.
Frames run(const Settings& settings, const Graph& graph, std::uint64_t dimension, bool masked) {
  Frames frames;
  ThreadCluster cluster(settings, graph, dimension);
  cluster.wrap(
      4, [&](auto inner) { return std::make_unique<TappedTransport>(std::move(inner), frames); });
  cluster.customize = [&](NodeId, NetworkOptions& network, ParticipantOptions& participant) {
    network.grace = std::chrono::seconds(60);
    participant.start_limit_s = 120;
    if (masked) participant.mask_secret = make_key_pair().secret_key;
  };
  const auto expected = settings.precision == Precision::float32
                            ? lockstep_models<float>(settings, graph, dimension)
                            : lockstep_models<double>(settings, graph, dimension);
  for (const Outcome& outcome : cluster.run()) {
    EXPECT_EQ(outcome.error, "");
    EXPECT_EQ(outcome.result.status, RunStatus::converged);
    EXPECT_EQ(outcome.result.mixing.masked, masked);
    EXPECT_TRUE(outcome.model == expected[0]);
  }
  return frames;
}

Settings settings_of(std::string_view method, const char* acceleration) {
  Settings settings;
  settings.objective.kind = "plugin";
  settings.topology.nodes = kNodes;
  settings.algorithm.kind = method;
  settings.mixing.acceleration = acceleration;
  return settings;
}

TEST(MaskedSums, NoFrameContainsTheGradientOrHessianOfAHost) {
  for (const auto& [kind, acceleration] :
       {std::pair("ring", "auto"), {"complete", "auto"}, {"star", "relay"}}) {
    const Settings settings = settings_of("newton", acceleration);
    Column x = Column::Zero(6), gradient(6), square(36), triangle(21);
    double value = 0;
    make_bowl(settings, 4, 6)
        .derivatives<double>({x.data(), nullptr, &value, gradient.data(), square.data()});
    for (Eigen::Index i = 0; i < 6; ++i)
      triangle.segment(i * (i + 1) / 2, i + 1) = square.segment(6 * i, i + 1);
    for (const bool masked : {false, true}) {
      const Frames frames = run(settings, graph_of(kind), 6, masked);
      EXPECT_FALSE(frames.empty());
      EXPECT_EQ(contain(frames, gradient), !masked) << kind;
      EXPECT_EQ(contain(frames, triangle), !masked) << kind;
    }
  }
}

TEST(MaskedSums, HaveTheBytesOfLockstepInManyChunks) {
  for (const AlgorithmEntry& method : all_algorithms()) {
    if (!method.uses_sums()) continue;
    const unsigned dimension = method.sums == AlgorithmEntry::Sums::hessians ? 201 : 20'003;
    for (const char* acceleration : {"chebyshev", "relay"})
      for (const Precision precision : {Precision::float32, Precision::float64}) {
        Settings settings = settings_of(method.name, acceleration);
        settings.precision = precision;
        settings.chunk = 64 * 1024;
        run(settings, graph_of("path"), dimension, true);
      }
  }
}

// 40 nodes have more members than partners.
TEST(MaskKeys, GiveMasksThatCancelAndNeverRepeat) {
  for (const NodeId size : {2, 40}) {
    std::vector<NodeId> members(size);
    std::iota(members.begin(), members.end(), 3);
    std::vector<MaskKeys> nodes;
    std::vector<std::string> keys;
    while (nodes.size() < size)
      keys.push_back(nodes.emplace_back(make_key_pair().secret_key).public_key());
    std::set<std::uint64_t> seen;
    for (const std::uint64_t view : {7, 8, 7}) {
      std::uint64_t totals[2] = {};
      for (NodeId rank = 0; rank < size; ++rank) {
        const auto masks = nodes[rank].begin_view(view, rank, members, keys);
        for (const std::uint32_t sum : {0, 1}) {
          std::uint64_t word = 0, noise = 0;
          masks->mask(sum, {&word, 1});
          masks->spoil(sum, {&noise, 1});
          totals[sum] += word;
          EXPECT_TRUE(seen.insert(word).second && seen.insert(noise).second);
        }
      }
      EXPECT_EQ(totals[0] | totals[1], 0u);
    }
  }
}

TEST(MaskKeys, RefuseAKeyThatGivesNoSecret) {
  const MaskKeys own(make_key_pair().secret_key);
  for (const std::size_t length : {0, 40, 800}) {
    EXPECT_TRUE(own.usable(1, make_key_pair().public_key));
    EXPECT_FALSE(own.usable(1, std::string(length, '0')));
  }
}

}  // namespace

}  // namespace starling::tests::masked_sums_test
