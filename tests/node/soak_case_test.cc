// What --soak draws. A setting that Starling always refuses would silently stay out.
#include "tools/sim/soak_case.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "tools/sim/exemptions.h"

namespace starling::tests::soak_case_test {
namespace {

TEST(SoakCases, HaveEveryFeature) {
  const SoakData data;
  std::string commands;
  for (std::uint64_t seed = 1; seed <= 100; ++seed) commands += draw_case(seed, data).command();
  for (const char* feature :
       {"'growth'", "local.data=", "privacy.noise=", "min_nodes=", "on_death=adopt", "mode=async",
        "checkpoint_every=", "balance=", "aggregator=", "codec=", "kind=newton", "intercept=true",
        "relative_error=", "objective.scale=", "objective.upper=", "topology.weights=",
        "--programs", "mode=pairwise"})
    EXPECT_NE(commands.find(feature), std::string::npos) << feature;
}

TEST(Exemptions, AreTooFrequentAboveATwentiethOfALongSeries) {
  Exemptions exemptions;
  for (std::uint64_t seed = 0; seed < 11; ++seed) exemptions.add("often", seed);
  for (std::uint64_t seed = 0; seed < 10; ++seed) exemptions.add("seldom", seed);
  EXPECT_EQ(exemptions.too_frequent(200),
            std::vector<std::string>{"11 of 200 seeds have the exemption \"often\""});
  EXPECT_TRUE(exemptions.too_frequent(199).empty());
  EXPECT_TRUE(exemptions.too_frequent(220).empty());
}

TEST(SoakData, StayOnlyForACommandThatReadsThem) {
  for (const bool reads : {false, true}) {
    std::filesystem::path folder;
    {
      SoakData data;
      folder = std::filesystem::path(data.sites()).parent_path();
      data.keep_for("--set " + (reads ? data.sites() : data.table()));
    }
    EXPECT_EQ(std::filesystem::exists(folder / "site-7.libsvm"), reads);
    std::filesystem::remove_all(folder);
  }
}

}  // namespace
}  // namespace starling::tests::soak_case_test
