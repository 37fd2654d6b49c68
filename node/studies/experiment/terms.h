#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "consensus/descent/columns.h"
#include "node/data/data.h"

namespace starling::experiment {

// The terms of a summary as a linear function of x: for each class, the intercept and then the
// coefficients in the units of the file. Softmax compares each other class with the first.
class Terms {
 public:
  Terms(const Dataset& data, Index dimension)
      : data_(data),
        inputs_(static_cast<Index>(data.columns - data.intercept)),
        outputs_(dimension / static_cast<Index>(data.columns)) {}

  Index per_class() const { return inputs_ + 1; }
  Index size() const { return std::max<Index>(outputs_ - 1, 1) * per_class(); }

  // absolute  adds the sizes of all parts, so that none cancel
  Column at(const Column& x, bool absolute = false) const;
  // The columns in which x exceeds this share of its largest one.
  std::vector<std::string> names_in(const Column& x, double share) const;

 private:
  const Dataset& data_;
  const Index inputs_, outputs_;
};

// Of each input. Without names, "column 3" is the third one of the file.
std::vector<std::string> input_names(const Dataset& data);

}  // namespace starling::experiment
