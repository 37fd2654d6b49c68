#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "consensus/objectives/objective.h"
#include "topology/random.h"

namespace starling::tests {

// Random rows, dense or sparse. A sparse set has an empty row.
struct SampleRows {
  std::uint64_t rows = 0, columns = 0, classes = 0;
  std::vector<std::uint64_t> row_begin{0};
  std::vector<std::uint32_t> column;
  std::vector<double> value, label;
  std::vector<double> penalty = {};                                     // of each column; empty: 1
  std::vector<double> offset = {}, weight = {}, time = {}, entry = {};  // of each row, or empty

  starling_data view() const {
    return {rows,
            columns,
            classes,
            row_begin.data(),
            column.empty() ? nullptr : column.data(),
            value.data(),
            label.data(),
            penalty.empty() ? nullptr : penalty.data(),
            offset.empty() ? nullptr : offset.data(),
            weight.empty() ? nullptr : weight.data(),
            1,
            time.empty() ? nullptr : time.data(),
            entry.empty() ? nullptr : entry.data(),
            nullptr,
            nullptr,
            nullptr,
            nullptr,
            nullptr,
            nullptr,
            nullptr,
            nullptr};
  }
};

inline SampleRows sample_rows(std::uint64_t rows, std::uint64_t columns, std::uint64_t classes,
                              bool sparse, std::uint64_t seed) {
  RandomStream random(seed, Purpose::test);
  SampleRows data;
  data.rows = rows;
  data.columns = columns;
  data.classes = classes;
  for (std::uint64_t row = 0; row < rows; ++row) {
    for (std::uint64_t j = 0; j < columns; ++j) {
      if (sparse && (row == 0 || random.uniform() > 0.3)) continue;  // row 0 stays empty
      if (sparse) data.column.push_back(static_cast<std::uint32_t>(j));
      data.value.push_back(random.normal());
    }
    data.row_begin.push_back(data.value.size());
    data.label.push_back(classes > 0 ? static_cast<double>(random.below(classes))
                                     : random.normal());
  }
  return data;
}

// Appends a column of ones without a penalty, and gives the others different penalties.
inline SampleRows with_intercept(SampleRows data) {
  SampleRows result = data;
  result.row_begin = {0};
  result.column.clear();
  result.value.clear();
  for (std::uint64_t row = 0; row < data.rows; ++row) {
    for (std::uint64_t k = data.row_begin[row]; k < data.row_begin[row + 1]; ++k) {
      result.value.push_back(data.value[k]);
      if (!data.column.empty()) result.column.push_back(data.column[k]);
    }
    result.value.push_back(1);
    if (!data.column.empty()) result.column.push_back(static_cast<std::uint32_t>(data.columns));
    result.row_begin.push_back(result.value.size());
  }
  for (std::uint64_t j = 0; j < data.columns; ++j)
    result.penalty.push_back(0.5 + 0.25 * static_cast<double>(j));
  result.penalty.push_back(0);
  ++result.columns;
  return result;
}

inline SampleRows with_row_terms(SampleRows data) {
  RandomStream random(7, Purpose::test);
  for (std::uint64_t row = 0; row < data.rows; ++row) {
    data.offset.push_back(random.normal());
    data.weight.push_back(3 * random.uniform());
  }
  return data;
}

// Smaller values keep the exponential of a score near the counts.
inline void make_counts(SampleRows& data, bool above_zero = false) {
  for (double& label : data.label) label = static_cast<int>(2 * label * label) + above_zero;
  for (double& value : data.value) value /= 4;
}

// With ties, and with rows that enter late.
inline void make_times(SampleRows& data) {
  RandomStream random(8, Purpose::test);
  for (double& label : data.label) {
    label = label > -0.5;
    data.time.push_back(static_cast<double>(1 + random.below(12)));
    data.entry.push_back(data.time.back() - static_cast<double>(1 + random.below(12)));
  }
}

// An objective with its configuration and data. rows = 0 stands for no data.
struct ObjectiveCase {
  std::string name;
  const ObjectiveEntry* entry;
  std::string config;
  SampleRows data;

  Objective make(starling_precision precision = STARLING_FLOAT64, std::uint32_t node = 1,
                 std::uint32_t nodes = 3) const {
    const starling_data view = data.view();
    return Objective(*entry->vtable, {STARLING_OBJECTIVE_ABI, node, nodes, precision,
                                      config.c_str(), data.rows > 0 ? &view : nullptr, nullptr});
  }
};

// Several cases for each objective in the registry.
inline std::vector<ObjectiveCase> objective_cases() {
  std::vector<ObjectiveCase> cases;
  for (const ObjectiveEntry& entry : all_objectives()) {
    const std::string name(entry.name);
    if (entry.data != DataUse::rows) {
      const bool vectors = entry.keys.find("random") != std::string_view::npos;
      cases.push_back({name, &entry, vectors ? R"({"random": 7})" : R"({"kind": "x"})", {}});
      if (vectors) cases.push_back({name + "_given", &entry, "{}", sample_rows(1, 9, 0, false, 4)});
      continue;
    }
    const std::uint64_t classes = !entry.classifies ? 0 : entry.has_two_classes() ? 2 : 4;
    if (name == "cnn") {
      const std::string small = R"({"l2": 0.05, "layers": "convolution:2:3,max:2,dense:3"})";
      const std::string mean = R"({"layers":"average:2,convolution:3:3","activation":"gelu",)"
                               R"("channels":2,"height":3,"width":4,"loss":"mse"})";
      cases.push_back({name + "_dense", &entry, small, sample_rows(30, 16, classes, false, 1)});
      cases.push_back({name + "_sparse", &entry, small, sample_rows(30, 25, classes, true, 2)});
      cases.push_back({name + "_wide", &entry, mean, sample_rows(6, 24, classes, true, 3)});
      continue;
    }
    const std::string l2 = R"({"l2": 0.05})";
    cases.push_back({name + "_dense", &entry, l2, sample_rows(30, 11, classes, false, 1)});
    cases.push_back({name + "_sparse", &entry, l2, sample_rows(30, 17, classes, true, 2)});
    // With a higher rank, the factors would fit each row exactly.
    const std::string own = name == "matrix_factorization" ? R"({"rank": 2})" : "{}";
    cases.push_back({name + "_wide", &entry, own, sample_rows(6, 19, classes, true, 3)});
    if (entry.loss_curvature > 0)
      for (const bool sparse : {false, true})
        cases.push_back({name + (sparse ? "_intercept_sparse" : "_intercept"), &entry, l2,
                         with_intercept(sample_rows(30, 11, classes, sparse, 1))});
    if (entry.words.find("weights") != std::string_view::npos)
      for (const bool sparse : {false, true})
        cases.push_back({name + (sparse ? "_weighted_sparse" : "_weighted"), &entry, l2,
                         with_row_terms(sample_rows(30, 11, classes, sparse, 1))});
    if (name != "mlp") continue;
    const auto rows = sample_rows(300, 5, classes, false, 4);  // more than a block
    cases.push_back({"mlp_gelu", &entry, R"({"hidden":"6,3","activation":"gelu"})", rows});
    cases.push_back(
        {"mlp_tanh", &entry, R"({"hidden":"4","activation":"tanh","loss":"mse"})", rows});
    cases.push_back({"mlp_linear", &entry, R"({"hidden":"","l2":0.01})", rows});
  }
  for (ObjectiveCase& one : cases) {
    if (one.entry->counts) make_counts(one.data, one.entry->name == "gamma");
    if (one.entry->survival) make_times(one.data);
  }
  return cases;
}

inline std::vector<double> random_point(std::uint64_t dimension, std::uint32_t seed) {
  RandomStream random(seed, Purpose::test, 1);
  std::vector<double> x(dimension);
  for (double& entry : x) entry = random.normal();
  return x;
}

}  // namespace starling::tests
