#include "tools/sim/evaluator.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <numeric>

#include "node/data/experiment/adoption.h"
#include "node/data/experiment/share_sums.h"
#include "node/data/experiment/test_data.h"
#include "node/files/safetensors.h"

namespace starling::tools {

namespace {

// The weight of each owner's f_i in f.
Values shares_of(const Cluster& cluster, const Members& owners) {
  Values shares;
  for (const std::uint32_t i : owners) shares.push_back(cluster.share(i));
  if (owners.size() == cluster.nodes()) return shares;
  const double all = std::accumulate(shares.begin(), shares.end(), 0.0);
  for (double& share : shares) share /= all;
  return shares;
}

void add_share(Values& sum, double share, const Values& part) {
  for (std::size_t k = 0; k < sum.size(); ++k) sum[k] += share * part[k];
}

class RowEvaluator final : public Evaluator {
 public:
  explicit RowEvaluator(Cluster& cluster) : cluster_(cluster) {}

  std::size_t dimension() override { return cluster_.objective(0).dimension(); }
  double at_mean(const Members& owners, const Values& mean, Values& gradient) override {
    gradient.assign(mean.size(), 0.0);
    return at(owners, mean, &gradient);
  }
  double at_model(const Members& owners, std::uint32_t, const Values& x) override {
    return at(owners, x, nullptr);
  }
  double at_start(const Members& owners, Values& x) override {
    x.resize(dimension());
    cluster_.objective(0).initial(x.data());
    return at(owners, x, nullptr);
  }
  PredictionSums on_rows(const Members& owners, const Values& mean) override {
    PredictionSums sums;
    for (const std::uint32_t i : owners)
      sums.add(predict_own_rows(*cluster_.experiment.objective, cluster_.objective(i), mean));
    return sums;
  }
  PredictionSums on_test_rows(const Values& mean) override {
    PredictionSums sums;
    for (NodeId i = 0; i < (has_test_file_per_node(cluster_.config) ? cluster_.nodes() : 1); ++i)
      sums.add(
          predict_test_rows(cluster_.config, cluster_.experiment, i, cluster_.objective(i), mean));
    return sums;
  }
  starling_data columns() override { return cluster_.objective(0).data(); }

 private:
  double at(const Members& owners, const Values& x, Values* gradient) {
    const Values shares = shares_of(cluster_, owners);
    Values part(gradient ? x.size() : 0);
    double value = 0;
    for (std::size_t k = 0; k < owners.size(); ++k) {
      value += shares[k] * cluster_.objective(owners[k]).gradient<double>(
                               x.data(), gradient ? part.data() : nullptr);
      if (gradient) add_share(*gradient, shares[k], part);
    }
    return value;
  }

  Cluster& cluster_;
};

// The sums of one member.
struct Share {
  std::uint32_t node = 0;
  std::string file;
  ShareSums sums;
  double weight = 0;  // of its f_i in f
};

// The members have evaluated the rows of all owners, so the arguments only repeat what is known.
class SumEvaluator final : public Evaluator {
 public:
  explicit SumEvaluator(std::vector<Share> shares)
      : shares_(std::move(shares)), penalty_(read_values(shares_[0].file, "penalty")) {}

  std::size_t dimension() override { return shares_[0].sums.constants.size.dimension; }
  double at_mean(const Members&, const Values& mean, Values& gradient) override {
    gradient.assign(mean.size(), 0.0);
    for (const Share& share : shares_) {
      const Values part = read_values(share.file, "gradient");
      if (part.size() != mean.size()) throw RunError(share.file + ": its gradient is damaged");
      add_share(gradient, share.weight, part);
    }
    return total([](const ShareSums& sums) { return sums.at_mean; });
  }
  double at_model(const Members&, std::uint32_t node, const Values&) override {
    const auto rank =
        static_cast<std::size_t>(std::ranges::find(shares_, node, &Share::node) - shares_.begin());
    return total([&](const ShareSums& sums) { return sums.at_models.at(rank); });
  }
  double at_start(const Members&, Values& x) override {
    x = read_values(shares_[0].file, "start");
    x.resize(dimension());
    return total([](const ShareSums& sums) { return sums.at_start; });
  }
  PredictionSums on_rows(const Members&, const Values&) override {
    PredictionSums sums;
    for (const Share& share : shares_) sums.add(share.sums.train);
    return sums;
  }
  PredictionSums on_test_rows(const Values&) override {
    PredictionSums sums;
    for (const Share& share : shares_) sums.add(share.sums.test);
    return sums;
  }
  starling_data columns() override {
    starling_data data{};
    data.columns = static_cast<std::uint64_t>(shares_[0].sums.columns);
    if (!penalty_.empty() && penalty_.size() == data.columns) data.penalty = penalty_.data();
    return data;
  }

 private:
  template <class Figure>
  double total(Figure figure) const {
    double value = 0;
    for (const Share& share : shares_) value += share.weight * figure(share.sums);
    return value;
  }

  const std::vector<Share> shares_;
  const Values penalty_;
};

// Empty unless all members have evaluated these models in the same view.
std::vector<Share> read_shares(const std::string& folder, std::span<const NodeResult> nodes,
                               const Members& members) {
  std::vector<Share> shares;
  Values digests;
  for (const std::uint32_t i : members) {
    const auto file =
        std::filesystem::path(folder) / ("node-" + std::to_string(i)) / kShareSumsFile;
    if (i >= nodes.size() || !nodes[i].model || !std::filesystem::exists(file)) return {};
    try {
      shares.push_back({i, file, read_share_sums(file)});
    } catch (const RunError&) {  // the rows give the same figures
      return {};
    }
    const bool is_known = !digests.empty() && nodes[i].model == nodes[members[0]].model;
    digests.push_back(is_known ? digests[0]
                               : short_digest(std::as_bytes(std::span(*nodes[i].model))));
  }
  const bool fit = std::ranges::all_of(shares, [&](const Share& share) {
    return share.sums.digests == digests && share.sums.view == shares[0].sums.view &&
           share.sums.samples.size() == nodes.size();
  });
  return fit ? shares : std::vector<Share>();
}

// Null if no member knows the number of rows of some node.
std::unique_ptr<Cluster> cluster_without_rows(const Config& config, std::span<const Share> shares) {
  auto cluster = std::make_unique<Cluster>();
  cluster->config = config;
  cluster->ran_in = std::exchange(cluster->config.shared.precision, Precision::float64);
  const Settings& settings = cluster->config.shared;
  Experiment& experiment = cluster->experiment;
  experiment.simulated = true;
  use_book(experiment, settings, Book{settings.topology.nodes, {}});
  experiment.objective = find_objective(settings.objective.kind);
  const DataUse use = experiment.objective->data;
  experiment.by_rows =
      use == DataUse::rows || (use == DataUse::rows_if_given && shares[0].sums.rows > 0);
  experiment.samples.assign(experiment.nodes(), 0.0);
  std::vector<Constants> constants(experiment.nodes(), shares[0].sums.constants);
  for (const Share& share : shares) {
    constants[share.node] = share.sums.constants;
    for (std::uint32_t i = 0; i < experiment.nodes(); ++i)
      experiment.samples[i] = std::max(experiment.samples[i], share.sums.samples[i]);
  }
  if (std::ranges::count(experiment.samples, 0.0) > 0) return nullptr;
  cluster->parameters = configured_parameters(*cluster, constants);
  return cluster;
}

// The nodes have used the weights of their last view. Rarely, those are not the configured ones.
bool has_same_mean(const Cluster& cluster, const Members& members, const Share& share) {
  constexpr double kRounding = 1e-12;
  const Values weights = masses(cluster, members);
  const double all = std::accumulate(weights.begin(), weights.end(), 0.0);
  return share.sums.masses.empty() ||
         std::ranges::equal(members, share.sums.masses, [&](std::uint32_t i, double mass) {
           return std::abs(weights[i] / all - mass) <= kRounding;
         });
}

}  // namespace

std::unique_ptr<Evaluator> evaluator_of_rows(Cluster& cluster) {
  return std::make_unique<RowEvaluator>(cluster);
}

SummedCluster cluster_of_sums(const Config& config, const std::string& folder,
                              std::span<const NodeResult> nodes, const Members& members) {
  std::vector<Share> shares = read_shares(folder, nodes, members);
  auto cluster = shares.empty() ? nullptr : cluster_without_rows(config, shares);
  if (!cluster || !has_same_mean(*cluster, members, shares[0])) return {};
  const Values weights = shares_of(*cluster, members);
  double rows = 0;
  for (const Share& share : shares) rows += share.sums.rows;
  for (std::size_t rank = 0; rank < shares.size(); ++rank)
    shares[rank].weight = moves_rows(config.shared) ? shares[rank].sums.rows / rows : weights[rank];
  return {std::move(cluster), std::make_unique<SumEvaluator>(std::move(shares))};
}

Members owners_of_data(const Cluster& cluster, const Members& members) {
  if (cluster.config.shared.membership.on_death != "adopt") return members;
  Members all(cluster.nodes());
  std::iota(all.begin(), all.end(), 0u);
  return all;
}

Values masses(const Cluster& cluster, const Members& members) {
  Values mass(cluster.nodes(), 0.0);
  const auto owners = owners_of_shards(cluster.nodes(), members);
  for (const std::uint32_t shard : owners_of_data(cluster, members))
    mass[owners[shard]] += cluster.pi(shard);
  return mass;
}

}  // namespace starling::tools
