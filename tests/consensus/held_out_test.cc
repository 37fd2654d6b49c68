// What the folds of a cross-validation share, and the figures of test rows.
#include <gtest/gtest.h>

#include <algorithm>

#include "consensus/descent/scoring.h"
#include "consensus/objectives/linear_derivatives.h"
#include "consensus/objectives/shared_passes.h"
#include "tests/consensus/objective_fixture.h"

namespace starling::tests::held_out_test {
namespace {

using Values = std::vector<double>;

TEST(SharedPasses, GiveEachModelWhatItsOwnPassGives) {
  constexpr std::size_t kRows = 301, kColumns = 13, kModels = 5;
  RandomStream random(1, Purpose::test);
  for (const RowLoss loss :
       {RowLoss(RowLoss::logistic), RowLoss(RowLoss::squared), RowLoss(RowLoss::cross_entropy),
        RowLoss(RowLoss::poisson), RowLoss(RowLoss::tweedie, 1.4), RowLoss(RowLoss::huber, 0.3),
        RowLoss(RowLoss::squared_hinge)})
    for (const int form : {0, 1, 2, 3}) {
      const bool is_sparse = form % 2 == 1, leaves_columns_out = form >= 2;
      const std::size_t outputs = loss == RowLoss::cross_entropy ? 3 : 1;
      const SampleRows rows =
          sample_rows(kRows, kColumns, std::max<std::size_t>(outputs, 2), is_sparse, 4);
      std::vector<Values> weights(kModels), x(kModels), gradients(kModels);
      std::vector<std::vector<std::uint32_t>> columns(kModels);
      Values values(kModels);
      std::vector<SharedPasses::Request> requests;
      for (std::size_t k = 0; k < kModels; ++k) {
        for (std::size_t row = 0; row < kRows; ++row)
          weights[k].push_back(row % kModels == k ? 0 : 1 + random.uniform());
        for (std::uint32_t j = 0; j < kColumns; ++j)
          if (!leaves_columns_out || j + 1 == kColumns || j % 7 == k) columns[k].push_back(j);
        while (x[k].size() < columns[k].size() * outputs) x[k].push_back(random.normal() / 5);
        gradients[k].resize(x[k].size());
        requests.push_back({weights[k].data(),
                            0.1,
                            {x[k].data(), nullptr, &values[k], gradients[k].data(), nullptr},
                            leaves_columns_out ? columns[k] : std::span<const std::uint32_t>()});
      }
      SharedPasses(rows.view(), loss, true).serve(requests);
      for (std::size_t k = 0; k < kModels; ++k) {
        SCOPED_TRACE(testing::Message() << "loss " << loss.kind << ", form " << form);
        const auto place = [&](std::size_t at) {
          return columns[k][at / outputs] * outputs + at % outputs;
        };
        Values whole(kColumns * outputs), gradient(whole.size());
        for (std::size_t at = 0; at < x[k].size(); ++at) whole[place(at)] = x[k][at];
        starling_data data = rows.view();
        data.weight = weights[k].data();
        double value = 0;
        linear_derivatives(DataRows(data), loss, 0.1,
                           {whole.data(), nullptr, &value, gradient.data(), nullptr});
        EXPECT_NEAR(values[k], value, 1e-12);
        for (std::size_t at = 0; at < x[k].size(); ++at)
          EXPECT_NEAR(gradients[k][at], gradient[place(at)], 1e-12);
      }
    }
}

struct Host {
  Values scores, labels;
  std::uint64_t digest = 0;
};

TestFigures figures_of(const std::vector<Host>& hosts) {
  std::vector<Scoring> all;
  for (const Host& host : hosts) {
    TestRows rows;
    rows.data.rows = host.labels.size();
    rows.data.label = host.labels.data();
    rows.digest = host.digest;
    all.emplace_back(RowLoss::logistic, 2, rows, host.scores);
  }
  while (!all[0].is_done()) {
    Scoring::Words totals(all[0].words().size());
    for (const Scoring& own : all)
      std::ranges::transform(totals, own.words(), totals.begin(), std::plus());
    for (Scoring& own : all) own.take(totals);
  }
  return all[0].figures();
}

// Scores of any size and place, with and without ties. One host has no rows.
TEST(Scoring, FindsTheAucOfThePooledRows) {
  RandomStream random(2, Purpose::test);
  for (const double unit : {1.0, 1e-9, 1e12})
    for (const double center : {0.0, -1e4})
      for (const bool has_ties : {false, true}) {
        std::vector<Host> hosts(4);
        Values events, others;
        for (std::size_t row = 0; row < 900; ++row) {
          Host& host = hosts[row % 3];
          host.digest = row % 3;
          const double score = random.normal() + static_cast<double>(row % 3);
          const bool is_event = score + random.normal() > 1.5;
          host.scores.push_back(unit * (center + (has_ties ? std::round(score) : score)));
          host.labels.push_back(is_event);
          (is_event ? events : others).push_back(host.scores.back());
        }
        double wins = 0;
        for (const double event : events)
          for (const double other : others) wins += event == other ? 0.5 : event > other;
        EXPECT_NEAR(figures_of(hosts).auc,
                    wins / static_cast<double>(events.size() * others.size()), 2e-5)
            << unit << " " << center << " " << has_ties;
      }
}

TEST(Scoring, CountsTheRowsOfACommonFileOnce) {
  const Host host{{-1, 2, 0.5, -3}, {0, 1, 0, 0}, 77};
  const TestFigures found = figures_of({host, host, {}, host});
  EXPECT_EQ(found.rows, 4);
  EXPECT_EQ(found.accuracy, 0.75);
  EXPECT_EQ(found.auc, 1);
}

}  // namespace
}  // namespace starling::tests::held_out_test
