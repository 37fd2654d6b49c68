#include "node/studies/lent_rows.h"

#include <xxhash.h>

#include <nlohmann/json.hpp>

#include "consensus/objectives/objective.h"

namespace starling::runtime {

namespace {

// An Array copies such memory before it writes.
class LentBlock final : public Block {
 public:
  void* resize(std::size_t) override { throw std::logic_error("lent memory cannot grow"); }
  void seal(std::size_t) override {}
  bool grows() const override { return false; }
  bool writable() const override { return false; }
};

class LentArrays {
 public:
  LentArrays(const nlohmann::json& request, void* const* buffers)
      : names_(request.at("arrays")), buffers_(buffers) {}

  // Empty if the request has no such array.
  template <class Value>
  Array<Value> array(const char* name, std::size_t size) const {
    const auto found = std::ranges::find(names_, name);
    if (found == names_.end()) return Array<Value>();
    return {DataStore(), std::make_shared<LentBlock>(),
            static_cast<const Value*>(buffers_[found - names_.begin()]), size};
  }

 private:
  const std::vector<std::string> names_;
  void* const* buffers_;
};

}  // namespace

Dataset lent_rows(const nlohmann::json& request, void* const* buffers) {
  const LentArrays lent(request, buffers);
  const std::uint64_t rows = request.at("rows");
  Dataset data;
  data.columns = request.at("columns");
  data.row_begin = lent.array<std::uint64_t>("row_begin", rows + 1);
  data.stays_sparse = !data.row_begin.empty();
  for (std::uint64_t row = 0; !data.stays_sparse && row <= rows; ++row)
    data.row_begin.push_back(row * data.columns);
  data.column = lent.array<std::uint32_t>("column", data.row_begin.back());
  data.value = lent.array<double>("value", data.row_begin.back());
  data.narrow = lent.array<float>("narrow", data.row_begin.back());
  data.label = lent.array<double>("label", rows);
  data.weight = lent.array<double>("weight", rows);
  data.has_own_weights = !data.weight.empty();
  data.fold = lent.array<double>("fold", rows);
  request.at("classes").get_to(data.class_names);
  data.classes = data.class_names.size();
  data.form.is_matrix = true;
  return data;
}

Scoring lent_scores(const nlohmann::json& request, void* const* buffers) {
  const LentArrays lent(request, buffers);
  const RowLoss loss = loss_of(*find_objective(request.at("kind").get<std::string>()),
                               request.at("keys").dump().c_str());
  TestRows rows;
  request.at("classes").get_to(rows.classes);
  rows.least_rows = request.at("least_rows");
  rows.least_cell = request.at("least_cell");
  rows.data.rows = request.at("rows");
  rows.data.label = lent.array<double>("label", rows.data.rows).data();
  rows.data.weight = lent.array<double>("weight", rows.data.rows).data();
  const std::size_t classes = rows.classes.size();
  const Array<double> scores =
      lent.array<double>("scores", rows.data.rows * (loss == RowLoss::cross_entropy ? classes : 1));
  rows.digest = XXH3_64bits_withSeed(rows.data.label, rows.data.rows * sizeof(double),
                                     XXH3_64bits(scores.data(), scores.size() * sizeof(double)));
  return {loss, classes, std::move(rows), {scores.begin(), scores.end()}};
}

}  // namespace starling::runtime
