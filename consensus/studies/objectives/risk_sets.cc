#include "consensus/studies/objectives/risk_sets.h"

#include <algorithm>
#include <cmath>
#include <queue>
#include <string>
#include <tuple>

#include "consensus/objectives/objective.h"

namespace starling::objectives {

namespace {

struct Exit {
  double stratum, time;
  std::uint64_t row;

  bool operator<(const Exit& other) const {
    return std::tie(stratum, other.time, row) < std::tie(other.stratum, time, other.row);
  }
};

std::vector<Exit> sorted_exits(const DataRows& rows) {
  const starling_data& data = rows.data();
  if (!data.time) throw ObjectiveError("objective.time is missing: name the column of the times");
  std::vector<Exit> exits;
  exits.reserve(rows.count());
  for (std::uint64_t row = 0; row < rows.count(); ++row) {
    if ((rows.label(row) != 0 && rows.label(row) != 1) || !std::isfinite(data.time[row]) ||
        (data.entry && !(data.entry[row] < data.time[row])))
      throw ObjectiveError("cox: row " + std::to_string(row) +
                           " needs a label of 0 or 1, and a time after its entry");
    exits.push_back({data.stratum ? data.stratum[row] : 0, data.time[row], row});
  }
  std::sort(exits.begin(), exits.end());
  return exits;
}

}  // namespace

RiskSets::RiskSets(const DataRows& rows) {
  const std::vector<Exit> exits = sorted_exits(rows);
  const double* const entry = rows.data().entry;
  std::vector<std::uint64_t> censored, events;                    // since the last time of an event
  std::priority_queue<std::pair<double, std::uint64_t>> entries;  // of the set, the latest first
  bool new_stratum = true;
  for (std::size_t k = 0; k < exits.size(); ++k) {
    const auto [stratum, time, row] = exits[k];
    (rows.label(row) == 1 ? events : censored).push_back(row);
    const bool stratum_ends = k + 1 == exits.size() || exits[k + 1].stratum != stratum;
    if (!events.empty() && (stratum_ends || exits[k + 1].time != time)) {
      const std::size_t begin = order_.size();
      for (const std::uint64_t other : censored)
        if (!entry || entry[other] < time) order_.push_back(other);
      const std::size_t joins_end = order_.size();
      order_.insert(order_.end(), events.begin(), events.end());
      const std::size_t events_end = order_.size();
      for (; !entries.empty() && entries.top().first >= time; entries.pop())
        order_.push_back(entries.top().second);
      for (std::size_t j = begin; entry && j < events_end; ++j)
        entries.emplace(entry[order_[j]], order_[j]);
      times_.push_back({time, new_stratum, joins_end, events_end, order_.size()});
      new_stratum = false;
      censored.clear();
      events.clear();
    }
    if (!stratum_ends) continue;
    new_stratum = true;
    censored.clear();
    entries = {};
  }
}

RiskSets::Change RiskSets::operator[](std::size_t k) const {
  const Time& now = times_[k];
  const auto between = [&](std::size_t begin, std::size_t end) {
    return Rows(order_).subspan(begin, end - begin);
  };
  return {now.time, now.new_stratum, between(k > 0 ? times_[k - 1].leaves_end : 0, now.joins_end),
          between(now.joins_end, now.events_end), between(now.events_end, now.leaves_end)};
}

}  // namespace starling::objectives
