#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "node/config/config.h"
#include "node/studies/data/portrait.h"

namespace starling::experiment {

// Decides what the small cells of a run allow, for all its outputs together: the descriptive tables
// of all sites, the model, and the validation. The summary and the reports only print these.
//
// The reader whom it stops holds all these outputs, but no rows. Estimates and standard errors are
// the result of the run, and are never hidden.
//
// A *place* is a variable, or the label, or the time at risk, as in Census::sparsity.
//
// Requires  `data` and `all` outlive this object; of `data`, only the description is read.
class Concealment {
 public:
  // The counts behind the figures of a column. A label that counts beyond 1 has one: its sum.
  struct Cells {
    std::vector<std::string> names;
    std::vector<std::uint64_t> counts;  // empty: the column has a mean and a deviation instead
  };

  Concealment(const Dataset& data, const Portrait& all);

  std::size_t label() const { return data_.form.variables.size(); }
  std::size_t time() const { return label() + 1; }
  // part  one site, or all
  Cells cells(const Portrait& part, std::size_t place) const;
  Moments moments(const Portrait& part, std::size_t place) const;

  // The descriptive table.
  bool hides_site(const Portrait& site, std::size_t place) const;
  std::vector<bool> hidden_total_cells(std::size_t place) const;
  bool hides_total(std::size_t place) const;  // its moments, or any of its cells

  // The model.
  bool has_rare_outcome() const;  // so rare that the size of any loss tells its count
  bool hides_covariance() const;
  // Means and deviations for scaling and filling, from which no hidden total follows.
  Statistics blurred(Statistics statistics) const;
  bool blurs(std::size_t place) const;

  // The validation.
  bool hides_sites(std::size_t place) const;  // at all of them
  bool hides_terms_of_sites() const;
  bool hides_groups() const;

 private:
  Census::Sparsity sparsity(std::size_t place) const;
  std::uint64_t least_total(std::size_t place) const;
  const Codes* digits(const Portrait& part, std::size_t place) const;
  void blur_cells(std::size_t place, Statistics& statistics) const;
  template <class Test>
  bool any_term(Test test) const;

  const Dataset& data_;
  const Portrait& all_;
  std::vector<std::size_t> columns_;  // the first of each variable
};

// Whether the scaling only changes the variables of the fit, and costs it no steps.
bool may_blur_scaling(const Settings& settings);

}  // namespace starling::experiment
