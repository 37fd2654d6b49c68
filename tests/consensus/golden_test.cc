#include <gtest/gtest.h>

#include <fstream>
#include <nlohmann/json.hpp>

#include "tests/consensus/scenario.h"
#include "tests/folders.h"

namespace starling::tests::golden_test {
namespace {

nlohmann::json golden() {
  std::ifstream file(in_source_folder("tests/consensus/golden/quadratic_ring8.json"));
  return nlohmann::json::parse(file);
}

// golden/make_golden.py has written the file, with numpy and the papers' matrix forms.
TEST(Golden, ParametersAfterAHundredStepsEqualAnIndependentProgram) {
  const nlohmann::json file = golden();
  ASSERT_FALSE(file.at("cases").empty());
  for (const auto& expected : file.at("cases")) {
    const auto algorithm = expected.at("algorithm").get<std::string>();
    Settings settings =
        settings_of(algorithm, expected.at("step_size"),
                    expected.at("acceleration").get<std::string>(), expected.at("mixing_steps"));
    settings.algorithm.local_steps = expected.value("local_steps", 1);
    Scenario<double> scenario(settings, graph_of("ring", 8), kQuadratic);
    const Rows x = state_of(*scenario.after(100), 8);
    for (Eigen::Index i = 0; i < x.rows(); ++i)
      for (Eigen::Index k = 0; k < x.cols(); ++k)
        ASSERT_NEAR(x(i, k),
                    expected.at("x")
                        .at(static_cast<std::size_t>(i))
                        .at(static_cast<std::size_t>(k))
                        .get<double>(),
                    1e-12)
            << algorithm << " " << expected.at("acceleration") << " node " << i << " coordinate "
            << k;
  }
}

}  // namespace
}  // namespace starling::tests::golden_test
