// Every reader sees the sizes of the groups. A group that waited for its third event would end at
// that patient, and would have too many events on average. So outcomes place no border.
//
// The borders are tenths of the scores. Tenths merge until the model expects enough events in each
// group. If chance still leaves one group short, we raise that number for all groups.

#include "consensus/studies/descent/calibration_groups.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace starling::descent {

namespace {

// Equal scores stay together, so the order of the file does not matter.
std::vector<Tally> tenths_of(std::vector<ScoredTally> rows, std::uint64_t least_rows) {
  std::ranges::sort(rows, {}, &ScoredTally::score);
  const std::size_t count =
      std::clamp<std::size_t>(rows.size() / least_rows, 1, HeldOut::kMostGroups);
  std::vector<Tally> tenths(count);
  for (std::size_t begin = 0, end = 0; begin < rows.size(); begin = end) {
    for (end = begin + 1; end < rows.size() && rows[end].score == rows[begin].score;) ++end;
    Tally& tenth = tenths[(begin + end) * count / (2 * rows.size())];  // of the middle row
    for (std::size_t k = begin; k < end; ++k) tenth.add(rows[k].row);
  }
  return tenths;
}

std::vector<Tally> merged(const std::vector<Tally>& tenths, Outcomes outcomes, double least_rows,
                          double least_expected) {
  std::vector<Tally> groups;
  Tally open;
  for (const Tally& tenth : tenths) {
    open.add(tenth);
    if (open.rows >= least_rows &&
        (outcomes == Outcomes::none || open.expected_events >= least_expected) &&
        (outcomes != Outcomes::events_and_others || open.expected_others >= least_expected))
      groups.push_back(std::exchange(open, {}));
  }
  if (groups.empty()) groups.emplace_back();
  groups.back().add(open);
  return groups;
}

}  // namespace

void Tally::add(const Tally& more) {
  for (const auto sum :
       {&Tally::rows, &Tally::weight, &Tally::observed, &Tally::predicted, &Tally::events,
        &Tally::others, &Tally::expected_events, &Tally::expected_others})
    this->*sum += more.*sum;
}

bool has_enough(const Tally& tally, Outcomes outcomes, const CellLimits& limits) {
  const auto least = static_cast<double>(limits.cell);
  return (outcomes == Outcomes::none || tally.events >= least) &&
         (outcomes != Outcomes::events_and_others || tally.others >= least);
}

std::vector<HeldOut::Group> calibration_groups(std::vector<ScoredTally> rows, Outcomes outcomes,
                                               const CellLimits& limits) {
  constexpr double kGrowth = 1.5;
  const std::vector<Tally> tenths = tenths_of(std::move(rows), limits.rows);
  const auto least_rows = static_cast<double>(limits.rows);
  const auto fits = [&](const Tally& group) {
    return group.rows >= least_rows && has_enough(group, outcomes, limits);
  };
  std::vector<Tally> groups;
  for (double expected = kGrowth * static_cast<double>(limits.cell); groups.size() != 1;
       expected *= kGrowth) {
    groups = merged(tenths, outcomes, least_rows, expected);
    if (std::ranges::all_of(groups, fits)) break;
    if (std::isinf(expected)) return {};  // as are the predictions
  }
  std::vector<HeldOut::Group> result;
  for (const Tally& group : groups)
    if (fits(group))
      result.push_back({group.rows, group.observed / group.weight, group.predicted / group.weight});
  return result;
}

}  // namespace starling::descent
