#include <algorithm>
#include <cmath>
#include <functional>

#include "consensus/mixing/relay.h"
#include "tools/plan/plan.h"
#include "tools/plan/sums.h"
#include "tools/plan/wording.h"

namespace starling::tools {
namespace {

std::string mixing(const PlanChoice& choice) {
  const std::string how = choice.mixer == "none" ? "plain" : choice.mixer;
  if (choice.mixing_steps == 1) return "one " + how + " gossip step";
  return std::to_string(choice.mixing_steps) + " " + how + " gossip steps";
}

// The part that takes most of a step's time.
std::string bound_by(const Prediction& p) {
  if (p.compute_s >= p.communicate_s && p.compute_s >= p.sync_s) return "computing";
  return p.communicate_s >= p.sync_s ? "communication" : "fixed work";
}

// Why `other` is slower than `best`: more steps, or longer steps.
std::string why_slower(const Prediction& best, const Prediction& other) {
  const double steps = static_cast<double>(other.steps) / static_cast<double>(best.steps);
  const double step = other.step_seconds / best.step_seconds;
  std::string text = "takes " + times(other.seconds / best.seconds) + " times as long, with ";
  return text + times(steps) + " times the steps and " + times(step) + " times the time of a step";
}

const Prediction* first_where(const PlanRanking& ranking,
                              const std::function<bool(const Prediction&)>& holds) {
  const auto found = std::find_if(ranking.best_first.begin(), ranking.best_first.end(), holds);
  return found == ranking.best_first.end() ? nullptr : &*found;
}

nlohmann::ordered_json entry_json(const Prediction& p) {
  const PlanChoice& c = p.choice;
  return {{"topology", c.graph->name},
          {"degree_max", c.graph->degree_max},
          {"diameter", c.graph->diameter},
          {"weights", c.weights},
          {"mixer", c.mixer},
          {"mixing_steps", c.mixing_steps},
          {"mixing_steps_auto", c.automatic_steps},
          {"algorithm", c.algorithm},
          {"contraction", p.contraction},
          {"rate", p.rate},
          {"steps", p.steps},
          {"gossip_steps", p.gossip_steps},
          {"seconds", p.seconds},
          {"step_seconds", p.step_seconds},
          {"compute_seconds", p.compute_s},
          {"communicate_seconds", p.communicate_s},
          {"sync_seconds", p.sync_s},
          {"bytes", p.bytes},
          {"bytes_per_step", p.traffic.step_bytes()},
          {"bytes_per_look", p.traffic.check_bytes()},
          {"lap_steps", p.traffic.agreement_round_steps()}};
}

}  // namespace

std::string reason_for_winner(const PlanRanking& ranking) {
  const Prediction& best = ranking.best_first.front();
  const PlanChoice& c = best.choice;
  std::string text = c.algorithm + " on " + c.graph->name + " with " +
                     (c.graph->schedule ? "its own" : c.weights) + " weights and " + mixing(c) +
                     " a mix wins: " + std::to_string(best.steps) + " steps of " +
                     duration(best.step_seconds) + ", most of it " + bound_by(best);
  const Prediction* algorithm =
      first_where(ranking, [&](const Prediction& p) { return p.choice.algorithm != c.algorithm; });
  const Prediction* graph =
      first_where(ranking, [&](const Prediction& p) { return p.choice.graph != c.graph; });
  if (algorithm)
    text += "; the next algorithm (" + algorithm->choice.algorithm + " on " +
            algorithm->choice.graph->name + ") " + why_slower(best, *algorithm);
  if (graph && graph != algorithm)
    text += "; the next graph (" + graph->choice.graph->name + ", " + graph->choice.algorithm +
            ") " + why_slower(best, *graph);
  return text + ".";
}

RelayComparison compare_relay(const PlanRanking& ranking) {
  const Prediction* best =
      first_where(ranking, [](const Prediction& p) { return p.choice.mixer == "chebyshev"; });
  if (!best) return {};
  const Graph& graph = best->choice.graph->graph;
  const Relay relay(make_mixing_matrix("metropolis", graph));
  return {best, 2 * (std::uint64_t{graph.nodes()} - 1), relay.rounds()};
}

std::string plan_table(const PlanRanking& ranking, std::size_t lines) {
  std::vector<std::vector<std::string>> rows{{"#", "topology", "degree", "weights", "mixer", "K",
                                              "algorithm", "steps", "a step", "time", "bytes"}};
  for (std::size_t i = 0; i < std::min(lines, ranking.best_first.size()); ++i) {
    const Prediction& p = ranking.best_first[i];
    rows.push_back({std::to_string(i + 1), p.choice.graph->name,
                    std::to_string(p.choice.graph->degree_max), p.choice.weights, p.choice.mixer,
                    std::to_string(p.choice.mixing_steps), p.choice.algorithm,
                    std::to_string(p.steps), duration(p.step_seconds), duration(p.seconds),
                    amount(static_cast<double>(p.bytes))});
  }
  std::string text = table_text(rows, {1, 3, 4, 6});
  text += "\n" + reason_for_winner(ranking) + "\n";
  if (const auto [best, vectors, steps] = compare_relay(ranking); best)
    text += "With acceleration = \"relay\", a mix on " + best->choice.graph->name + " sends " +
            std::to_string(vectors) + " vectors in " + std::to_string(steps) +
            " gossip steps; chebyshev sends " + std::to_string(best->traffic.sends()) + " in " +
            std::to_string(best->choice.mixing_steps) + ".\n";
  text += std::to_string(ranking.best_first.size()) + " combinations ranked";
  if (ranking.without_convergence > 0)
    text += ", " + std::to_string(ranking.without_convergence) +
            " left out: they would not converge at their step size";
  return text + "\n";
}

std::string sums_text(const PlanQuestion& question, const PlanRanking& ranking) {
  const std::vector<PlannedSum> sums = planned_sums(question, ranking);
  std::string text =
      "\nWith full gradients, auto takes newton (about 10 exact sums) or lbfgs (tens to "
      "hundreds).\n";
  for (const char* method : {"newton", "lbfgs"})
    if (const auto best = std::ranges::find(sums, method, &PlannedSum::algorithm);
        best != sums.end())
      text += "One sum of " + best->algorithm + " on " + best->topology + ": " +
              duration(best->seconds) + "; route " + best->route + ", gossip steps " +
              std::to_string(best->gossip_steps) + ", " + amount(best->busiest_bytes) +
              " from the busiest node.\n";
  return sums.empty() ? "" : text;
}

nlohmann::ordered_json plan_json(const PlanQuestion& question, const PlanRanking& ranking) {
  nlohmann::ordered_json report{{"nodes", question.nodes},
                                {"parameters", question.parameters},
                                {"accuracy", question.accuracy},
                                {"reason", reason_for_winner(ranking)},
                                {"without_convergence", ranking.without_convergence},
                                {"ranking", nlohmann::ordered_json::array()}};
  if (const auto [best, vectors, steps] = compare_relay(ranking); best)
    report["relay"] = {{"topology", best->choice.graph->name},
                       {"vectors_per_mix", vectors},
                       {"mixing_steps", steps},
                       {"chebyshev_vectors_per_mix", best->traffic.sends()},
                       {"chebyshev_mixing_steps", best->choice.mixing_steps}};
  for (const PlannedSum& sum : planned_sums(question, ranking))
    report["exact_sums"].push_back({{"algorithm", sum.algorithm},
                                    {"topology", sum.topology},
                                    {"route", sum.route},
                                    {"gossip_steps", sum.gossip_steps},
                                    {"busiest_bytes", sum.busiest_bytes},
                                    {"seconds", sum.seconds}});
  for (const Prediction& p : ranking.best_first) report["ranking"].push_back(entry_json(p));
  return report;
}

std::string plan_config(const PlanQuestion& question, const Prediction& winner,
                        const std::string& topology_file) {
  const PlanChoice& c = winner.choice;
  std::string text =
      "# Written by starling-topology plan: predicted " + std::to_string(winner.steps) +
      " steps, " + duration(winner.seconds) + ", " + amount(static_cast<double>(winner.bytes)) +
      ".\n\n[shared]\nname = \"plan\"\nprecision = \"" +
      (question.precision == Precision::float32 ? "float32" : "float64") +
      "\"\nchunk = " + std::to_string(question.chunk_bytes) +
      "\n\n# A placeholder with the size and condition number of the question, and L = 1: replace "
      "it.\n"
      "[shared.objective]\nkind = \"reference_quadratic\"\ndimension = " +
      std::to_string(question.parameters) + "\nkappa = " + shortest(question.kappa) +
      "\n\n[shared.topology]\nfile = \"" + topology_file +
      "\"\nnodes = " + std::to_string(question.nodes) + "\nweights = \"" + c.weights +
      "\"\n\n[shared.mixing]\nacceleration = \"" + c.mixer +
      "\"\nsteps = " + std::to_string(c.mixing_steps) + "\n\n[shared.algorithm]\nkind = \"" +
      c.algorithm + "\"\n\n[shared.stop]\n";
  if (question.steps > 0) return text + "steps = " + std::to_string(question.steps) + "\n";
  // The rate does not include the distance of the start, so leave room.
  return text + "steps = " + std::to_string(10 * winner.steps) +
         "\ngradient_norm = " + shortest(question.accuracy) +
         "  # of the whole objective; scale it to yours\n";
}

}  // namespace starling::tools
