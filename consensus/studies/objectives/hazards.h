#pragma once

#include <cstdint>
#include <vector>

#include "consensus/studies/objectives/risk_sets.h"

namespace starling::objectives {

// The scalar part of Cox's partial likelihood with Efron's rule for ties.
//
// A row has the risk r = weight exp(score). At a time with d events of weight W, the events have
// the risk D together, and the other rows at risk N. Efron lets the events leave bit by bit:
//
//   g_k = 1 - k / d,    S_k = N + g_k D,    h_k = (W / d) / S_k,    k = 0 .. d - 1
//   loss = (W / d) sum_k log S_k - sum over the events of weight score
//
// One running sum would give all N, but it fails in two ways. Scores can differ by more than exp()
// can hold. And when a row with a large risk leaves, subtracting it destroys the digits of the
// rest. So the times form periods. Each begins with a fresh sum over its risk set, in a unit of its
// own, and ends before either can happen. Ordinary data need one period for each stratum.
//
// Source    [Efron1977]; with weights [TherneauGrambsch2000].
struct Hazards {
  // A row joins the sum, or leaves it with a negative risk.
  struct Move {
    std::uint64_t row;
    double risk;
  };
  struct Time {
    bool new_period = false;
    std::size_t others_end = 0, events_end = 0;  // in `moves`
    double weight = 0;                           // W
    double all = 0, own = 0;                     // sum_k h_k, and sum_k g_k h_k
    double all_cross = 0, own_cross = 0;         // the same with one more factor g_k / S_k
    double earlier = 0;                          // `all` of the earlier times in this period
  };

  // scores  of all rows, without offsets
  Hazards(const DataRows& rows, const RiskSets& sets, std::vector<double> scores);

  // The events that the hazards predict for each of that many rows.
  std::vector<double> expected_events(std::uint64_t rows) const;

  std::vector<Move> moves;
  std::vector<Time> times;  // as in `sets`
  double loss = 0;          // the negative log partial likelihood; not finite if a score is not
};

// A lower bound of the loss for all scores. The loss approaches it if the scores order all events.
double least_cox_loss(const DataRows& rows, const RiskSets& sets);

}  // namespace starling::objectives
