#include "consensus/execution/demands.h"

#include "consensus/execution/late_gradients.h"

namespace starling::execution {

namespace {

bool changing(GraphNature nature) {
  return nature == GraphNature::changing_symmetric || nature == GraphNature::changing_directed;
}

// An algorithm for the same task that can run on such a graph. None can with row-stochastic
// weights, so there the text also names other weights.
std::string alternative(const AlgorithmEntry& algorithm, GraphNature nature) {
  const bool inputs = algorithm.needs_inputs;
  const std::string pushed = inputs ? "push_sum" : "push_diging";
  switch (nature) {
    case GraphNature::static_column_stochastic:
      return in_quotes(pushed);
    case GraphNature::static_row_stochastic:
      return in_quotes(pushed) +
             " with shared.topology.weights = \"column_stochastic\", or weights = " +
             "\"doubly_stochastic\" if every node has as many sources as targets";
    default:
      return in_quotes(inputs ? "average" : "gradient_tracking");
  }
}

// Why the algorithm cannot run on such a graph.
std::string reason(const AlgorithmEntry& algorithm, GraphNature nature) {
  if (nature == GraphNature::static_row_stochastic)
    return "row-stochastic weights converge to a mean weighted by the left Perron vector of W, not "
           "to the mean of the nodes";
  if (algorithm.needs == GraphNeed::doubly_stochastic)
    return "column-stochastic weights preserve the sum, but the nodes do not converge to equal "
           "values";
  if (!changing(nature)) return "it needs a symmetric W, and this W is directed";
  if (algorithm.name == "exact_diffusion")
    return "it needs one symmetric W for the whole run; on a changing graph it may diverge (on the "
           "Base-2 sequence of 5 nodes by 1.015 per round)";
  return "it needs one symmetric W for the whole run, and this graph changes";
}

std::string kind_is(const AlgorithmEntry& algorithm) {
  return "shared.algorithm.kind = " + in_quotes(algorithm.name);
}

Demand graph_demand(GraphNature nature) {
  return {"shared.topology (" + std::string(to_string(nature)) + ")",
          [nature](const AlgorithmEntry& a) { return satisfies(nature, a.needs); },
          [nature](const AlgorithmEntry& a) {
            return kind_is(a) + ": " + reason(a, nature) + "; use " + alternative(a, nature);
          }};
}

Demand way_demand(const Settings& settings, const WayEntry& way) {
  const std::string cause = way.selected_by(settings)->text;
  const Demand::Able able = [settings, &way](const AlgorithmEntry& a) {
    return way.accepts(settings, a);
  };
  return {cause, able, [cause, able, &way](const AlgorithmEntry& a) {
            std::string allowed;
            for (const AlgorithmEntry& other : all_algorithms())
              if (able(other) && other.needs_inputs == a.needs_inputs)
                allowed += (allowed.empty() ? "" : " or ") + in_quotes(other.name);
            return kind_is(a) + " with " + cause + ": " + std::string(way.why_not_accepted) +
                   "; use " + allowed;
          }};
}

}  // namespace

Demands synchrony_demands(const Settings& settings) {
  const SynchronySettings& synchrony = settings.synchrony;
  const std::string mode = "shared.synchrony.mode = " + in_quotes(synchrony.mode);
  Demands demands;
  const auto add = [&](const std::string& setting, const Demand::Able& able, const char* why) {
    demands.push_back({setting, able, [setting, why](const AlgorithmEntry& a) {
                         return setting + ": " + in_quotes(a.name) + " " + why;
                       }});
  };
  if (synchrony.parcels() && settings.stop.gradient_norm > 0)
    add(
        "shared.stop.gradient_norm with " + mode,
        [](const AlgorithmEntry& a) { return !a.tracks_gradient.empty(); },
        "does not track the mean gradient; use \"push_diging\" or shared.stop.steps");
  if (!synchrony.late_gradients()) return demands;
  add(
      mode, [](const AlgorithmEntry& a) { return !a.ends_by_itself; },
      "needs the gradients of all nodes at one point; use \"bsp\"");
  if (!synchrony.parcels())
    add(
        mode, [](const AlgorithmEntry& a) { return !a.needs_inputs; },
        "takes no gradients that could be late; use \"bsp\"");
  if (!uses_secants(synchrony, settings.algorithm.batch > 0))
    add(
        mode, [](const AlgorithmEntry& a) { return !a.needs_secants; },
        "diverges if no secant corrects late gradients, as with mini-batches; use "
        "\"gradient_tracking\"");
  return demands;
}

Demands demands_of(const Settings& settings, GraphNature nature) {
  Demands demands = local_work_demands(settings);
  if (settings.objective.validate)
    demands.push_back({"shared.objective.validate = true", &AlgorithmEntry::uses_sums,
                       [](const AlgorithmEntry& a) {
                         return "shared.objective.validate = true: " + in_quotes(a.name) +
                                " cannot fit again without a site; use \"newton\"";
                       }});
  if (settings.objective.chooses_penalty())
    demands.push_back({"several values of shared.objective.l1 or l2",
                       &AlgorithmEntry::ends_by_itself, [](const AlgorithmEntry& a) {
                         return kind_is(a) +
                                ": its step size needs one penalty, but shared.objective.l1 or l2 "
                                "has several; use \"auto\" or \"gossip\"";
                       }});
  demands.push_back(graph_demand(nature));
  if (const WayEntry& way = way_of(settings, nature); way.accepts)
    demands.push_back(way_demand(settings, way));
  for (Demand& demand : synchrony_demands(settings)) demands.push_back(std::move(demand));
  return demands;
}

std::optional<std::string> unmet(const Demands& demands, const AlgorithmEntry& algorithm) {
  for (const Demand& demand : demands)
    if (!demand.met_by(algorithm)) return demand.refusal(algorithm);
  return std::nullopt;
}

}  // namespace starling::execution
