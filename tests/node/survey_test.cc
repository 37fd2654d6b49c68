// Nodes measure simulated links, with faults.
#include <gtest/gtest.h>

#include "node/simulation/survey_trial.h"
#include "tests/sweeps.h"

namespace starling::tests::survey_test {
namespace {

TEST(Survey, GivesAllNodesTheTrueTableOrAnError) {
  for (std::uint64_t seed = 1; seed <= (full_sweeps() ? 2000 : 60); ++seed)
    EXPECT_EQ(judge_survey(seed), std::vector<std::string>()) << "seed " << seed;
}

}  // namespace
}  // namespace starling::tests::survey_test
