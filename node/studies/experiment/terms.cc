#include "node/studies/experiment/terms.h"

#include <cmath>

namespace starling::experiment {

Column Terms::at(const Column& x, bool absolute) const {
  Column terms(size());
  const auto part = [&](double value) { return absolute ? std::abs(value) : value; };
  for (Index c = outputs_ > 1, first = 0; c < outputs_; ++c, first += per_class()) {
    const auto entry = [&](Index j) {
      return part(x[j * outputs_ + c]) + part(outputs_ > 1 ? -x[j * outputs_] : 0);
    };
    terms[first] = data_.intercept ? entry(inputs_) : 0;
    for (Index j = 0; j < inputs_; ++j) {
      double& term = terms[first + 1 + j] = entry(j);
      if (data_.mean.empty()) continue;
      term /= data_.deviation[static_cast<std::size_t>(j)];
      terms[first] += part(-term * data_.mean[static_cast<std::size_t>(j)]);
    }
    if (data_.label_kind == Dataset::Label::event) terms[first] = 0;  // a Cox model has none
  }
  return terms;
}

std::vector<std::string> Terms::names_in(const Column& x, double share) const {
  const std::vector<std::string> all = input_names(data_);
  std::vector<std::string> names;
  const double least =
      share * std::max(largest_entry(x.head(inputs_ * outputs_)), 1e-6 * largest_entry(x));
  for (Index j = 0; j < inputs_; ++j)
    if (x.segment(j * outputs_, outputs_).cwiseAbs().maxCoeff() > least)
      names.push_back(all[static_cast<std::size_t>(j)]);
  if (names.empty() && largest_entry(x) > 0) names.emplace_back("intercept");
  return names;
}

std::vector<std::string> input_names(const Dataset& data) {
  auto names = data.column_names.empty() ? data.form.term_names() : data.column_names;
  while (names.size() + data.intercept < data.columns)
    names.push_back("column " + std::to_string(names.size() + 1));
  return names;
}

}  // namespace starling::experiment
