#include "node/data/folds.h"

#include <map>
#include <numeric>

#include "consensus/objectives/reproducible.h"

namespace starling::data {

void deal_folds(Dataset& data, std::uint32_t folds, std::uint64_t seed) {
  const bool by_class = data.classes > 0 && data.trials.empty() && data.cluster.empty();
  objectives::SplitMix64 random(seed);
  std::vector<std::vector<double>> left(by_class ? data.classes : 1);  // of the present turn
  const auto draw = [&](std::vector<double>& open) {
    if (open.empty()) {
      open.resize(folds);
      std::iota(open.begin(), open.end(), 0.0);
    }
    std::swap(open[random.bits() % open.size()], open.back());
    const double fold = open.back();
    open.pop_back();
    return fold;
  };
  std::map<double, double> of_cluster;
  for (std::uint64_t row = 0; row < data.rows(); ++row) {
    if (data.cluster.empty()) {
      data.fold.push_back(draw(left[by_class ? static_cast<std::size_t>(data.label[row]) : 0]));
      continue;
    }
    const auto [known, is_new] = of_cluster.try_emplace(data.cluster[row]);
    if (is_new) known->second = draw(left[0]);
    data.fold.push_back(known->second);
  }
}

Dataset rows_of_fold(const Dataset& data, std::uint32_t fold) {
  std::vector<std::uint64_t> rows;
  for (std::uint64_t row = 0; row < data.rows(); ++row)
    if (data.fold[row] == fold) rows.push_back(row);
  Dataset part = data.subset(rows);
  part.form = data.form;
  part.label_kind = data.label_kind;
  part.fills_missing = data.fills_missing;
  return part;
}

}  // namespace starling::data
