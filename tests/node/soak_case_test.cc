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
       {"'growth'",        "local.data=",      "privacy.noise=",    "min_nodes=",
        "on_death=adopt",  "mode=async",       "checkpoint_every=", "balance=",
        "aggregator=",     "codec=",           "kind=newton",       "intercept=true",
        "relative_error=", "objective.scale=", "objective.upper=",  "topology.weights=",
        "--programs",      "mode=pairwise",    "wide.libsvm",       "local_steps=auto"})
    EXPECT_NE(commands.find(feature), std::string::npos) << feature;
}

TEST(Exemptions, AreTooFrequentAboveATwentiethOfALongSeries) {
  const auto too_frequent = [](std::uint64_t runs) {
    Exemptions exemptions;
    for (std::uint64_t seed = 0; seed < runs; ++seed)
      exemptions.add(seed < 11   ? Excuses{{"often"}}
                     : seed < 21 ? Excuses{{"seldom"}}
                                 : Excuses{},
                     seed);
    return exemptions.too_frequent();
  };
  EXPECT_EQ(too_frequent(200),
            std::vector<std::string>{"11 of 200 seeds have the exemption \"often\""});
  EXPECT_TRUE(too_frequent(199).empty());
  EXPECT_TRUE(too_frequent(220).empty());
}

TEST(Soak, CountsEachRunWithALossOnceAndByEachCause) {
  Exemptions counts;
  for (const Excuses& run :
       {Excuses{}, {{}, {"a", "b"}}, {{}, {"a"}}, {{}, {"a"}, false}, {{}, {}, false}})
    counts.add(run, 1);
  EXPECT_EQ(counts.losses(), (std::map<std::string, std::uint64_t>{
                                 {"lost a host", 2},
                                 {"lost a host: a", 2},
                                 {"lost a host: b", 1},
                                 {"lost their result", 2},
                                 {"lost their result: a", 1},
                                 {"lost their result: a fault has ended every host", 1}}));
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
