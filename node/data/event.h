#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

// A logistic model gives the odds of its second class, the event.

// The key `event` as a comparison, such as "> 0". It makes two classes of numeric labels.
class Threshold {
 public:
  // Nothing if the options name a class instead, or no event.
  static std::optional<Threshold> of(const TableOptions& options);

  std::string event() const { return name(above_, inclusive_); }
  bool holds(double label) const {
    return label == limit_ ? inclusive_ : (label > limit_) == above_;
  }
  // Replaces the labels by classes such as "<= 0" and "> 0".
  void classify(Dataset& data) const;

 private:
  std::string name(bool above, bool inclusive) const;

  bool above_ = true, inclusive_ = false;
  double limit_ = 0;
};

// Moves the event to the end of the classes, if the options have one.
//
// Errors  ConfigError: no class has this name.
void put_event_last(std::vector<std::string>& classes, const TableOptions& options);

// Errors  ConfigError with label and classes, unless there are two of them.
void require_two_classes(const Dataset& data, const std::string& kind);

// Tells the user which class the sorted order has made the event, unless the classes are numbers.
void note_event(Dataset& data);

// The name of the label column, or "column 3"; empty if the data are no table.
std::string label_of(const Dataset& data);

}  // namespace starling::data
