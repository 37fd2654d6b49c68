#pragma once

#include "tests/consensus/objective_fixture.h"

namespace starling::tests {

// With 5000 rows each column has several segments, each sum several parts, and each network several
// blocks.
inline std::vector<ObjectiveCase> long_cases() {
  std::vector<ObjectiveCase> cases;
  for (const char* kind : {"least_squares", "logistic", "softmax", "mlp", "cnn"}) {
    const ObjectiveEntry* entry = find_objective(kind);
    const std::string_view name = entry->name;
    const std::uint64_t classes = !entry->classifies ? 0 : name == "logistic" ? 2 : 37;
    const char* config = name == "mlp"   ? R"({"l2":0.05,"hidden":"5"})"
                         : name == "cnn" ? R"({"l2":0.05,"layers":"convolution:2:3"})"
                                         : R"({"l2":0.05})";
    for (const bool sparse : {false, true})
      cases.push_back({std::string(kind) + (sparse ? "_long_sparse" : "_long"), entry, config,
                       sample_rows(5000, 9, classes, sparse, 6)});
  }
  // Offsets and weights must follow their rows into the second block of a Hessian.
  cases.push_back({"poisson_long", find_objective("poisson"), R"({"l2":0.05})",
                   with_row_terms(sample_rows(17000, 3, 0, false, 6))});
  make_counts(cases.back().data);
  for (const bool sparse : {false, true})
    for (const std::string kind : {"gamma", "tweedie", "huber", "squared_hinge", "softmax"}) {
      const std::uint64_t classes = kind == "softmax" ? 3 : kind == "squared_hinge" ? 2 : 0;
      SampleRows rows = with_row_terms(sample_rows(3000, 9, classes, sparse, 6));
      if (kind == "softmax") rows.offset.clear();
      for (double& label : rows.label) label = classes > 0 ? label : 0.1 + std::abs(label);
      cases.push_back({kind + (sparse ? "_rows_sparse" : "_rows"), find_objective(kind),
                       R"({"l2":0.05})", rows});
    }
  return cases;
}

// x and the gradient take five pinned pieces of 1 MiB in float64 and three in float32, so both
// pinned buffers are used again. The l2 term carries each entry of x into the gradient. Only the
// first columns have values, to keep the sums short.
inline ObjectiveCase large_copies_case() {
  SampleRows rows = sample_rows(30, 17, 0, true, 2);
  rows.columns = 530'001;
  return {"large_copies", find_objective("least_squares"), R"({"l2":0.5})", rows};
}

// Images of 5 x 7 pixels and two channels: every convolution crosses a border, and every pool drops
// pixels. 140 rows are two full blocks of 64 and an incomplete one.
inline std::vector<ObjectiveCase> network_cases() {
  struct Layers {
    const char *name, *config;
  };
  const Layers layers[] = {
      {"max", R"("layers":"convolution:3:3,max:2,convolution:4:5,max:2")"},
      {"average", R"("layers":"convolution:3:1,average:3,dense:5","activation":"tanh")"},
      {"pool_first", R"("layers":"max:2,average:2,dense:4,dense:3","loss":"mse")"},
      {"kernel_beyond", R"("layers":"convolution:2:9,convolution:2:3","activation":"gelu")"},
      {"dropout", R"("layers":"convolution:2:3,max:5,dense:9,dense:6","dropout":0.3)"},
  };
  const ObjectiveEntry *cnn = find_objective("cnn"), *mlp = find_objective("mlp");
  std::vector<ObjectiveCase> cases;
  for (const Layers& one : layers)
    for (const char* normalization : {"none", "local", "gossip"})
      cases.push_back({std::string("cnn_") + one.name + "_" + normalization, cnn,
                       R"({"height":5,"width":7,"channels":2,"l2":0.05,"normalization":")" +
                           std::string(normalization) + "\"," + one.config + "}",
                       sample_rows(140, 70, 3, false, 9)});
  cases.push_back({"cnn_sparse_gossip", cnn,
                   R"({"height":5,"width":7,"channels":2,"layers":"convolution:3:3,max:2",)"
                   R"("normalization":"gossip"})",
                   sample_rows(131, 70, 3, true, 9)});
  cases.push_back(
      {"mlp_dropout", mlp, R"({"hidden":"7,5","dropout":0.3})", sample_rows(1500, 9, 3, false, 7)});
  return cases;
}

}  // namespace starling::tests
