// A support vector machine as an objective of your own (docs/tutorials/gossip.md).
#include <starling/starling_objective.h>

#include <algorithm>
#include <cstdio>
#include <numeric>

constexpr double kPenalty = 0.1;

// Starling never looks inside an objective. This one has no state, so it is just its rows.
const starling_data& rows_of(const starling_objective* self) {
  return *reinterpret_cast<const starling_data*>(self);
}

starling_objective* create(const starling_objective_request* request, char* error, size_t size) {
  if (request->precision == STARLING_FLOAT64 && request->data->rows > 0 && !request->data->column)
    return reinterpret_cast<starling_objective*>(new starling_data(*request->data));
  std::snprintf(error, size, "svm needs float64 and dense rows");
  return nullptr;
}

// The mean of max(0, 1 - y a.x)^2 over the rows a with the labels y, plus kPenalty |x|^2 / 2.
int gradient(starling_objective* self, const void* at, void* result, double* value) {
  const starling_data& data = rows_of(self);
  const auto* x = static_cast<const double*>(at);
  auto* g = static_cast<double*>(result);  // null: only the value is needed
  const size_t d = data.columns;
  *value = kPenalty / 2 * std::inner_product(x, x + d, x, 0.0);
  for (size_t k = 0; g && k < d; ++k) g[k] = kPenalty * x[k];
  for (size_t row = 0; row < data.rows; ++row) {
    const double *a = data.value + row * d, y = data.label[row] > 0 ? 1 : -1;
    const double miss = std::max(0.0, 1 - y * std::inner_product(a, a + d, x, 0.0));
    *value += miss * miss / data.rows;
    for (size_t k = 0; g && k < d; ++k) g[k] -= 2 * miss * y * a[k] / data.rows;
  }
  return 0;
}

// An upper and a lower bound on the curvature. Some algorithms derive their step size from them.
int constants(starling_objective* self, double* most, double* least) {
  const starling_data& data = rows_of(self);
  const double* end = data.value + data.rows * data.columns;
  *most = kPenalty + 2 * std::inner_product(data.value, end, data.value, 0.0) / data.rows;
  *least = kPenalty;
  return 0;
}

extern "C" const starling_objective_vtable* starling_objective_plugin() {
  static const starling_objective_vtable table{
      .abi = STARLING_OBJECTIVE_ABI,
      .struct_size = sizeof table,
      .name = "svm",
      .create = create,
      .destroy = [](starling_objective* self) { delete &rows_of(self); },
      .dimension = [](const starling_objective* self) { return rows_of(self).columns; },
      .gradient = gradient,
      .constants = constants,
      .error = [](const starling_objective*) { return ""; }};
  return &table;
}
