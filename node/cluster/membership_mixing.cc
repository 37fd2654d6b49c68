// The weights or the schedule of a view.

#include "consensus/execution/derive_parameters.h"
#include "consensus/execution/mixing_way.h"
#include "node/cluster/membership.h"

namespace starling::cluster {

// Without a schedule, the members mix on the static graph of their links. Exact sums find a short
// route there, while the rounds that a loss leaves would only approach the sum.
Mixing Membership::mixing_in(Settings settings, const View& view, bool whole, MixingNeed need,
                             std::span<const double> samples) {
  std::shared_ptr<const Schedule> schedule = schedule_;
  if (schedule && !whole) {
    std::vector<NodeId> ranks;
    for (const NodeId i : view.members) ranks.push_back(state_.listed_rank(i));
    schedule = uses_sums(settings) ? nullptr : restricted_schedule(schedule, ranks, view.graph);
  }
  std::string& rule = settings.topology.weights;
  if (schedule_ && !schedule) rule = "auto";
  if (need == MixingNeed::weights && whole && !schedule) {  // every return leads back to it
    if (!whole_mixing_ || whole_mixing_->first != rule ||
        whole_mixing_->second.matrix.graph.edge_list() != view.graph.edge_list())
      whole_mixing_.emplace(rule, make_mixing(settings, view.graph, nullptr, samples));
    return whole_mixing_->second;
  }
  if (need != MixingNeed::spectrum) rule = "metropolis";
  Mixing mixing = make_mixing(settings, view.graph, std::move(schedule), samples);
  mixing.follows_loss = !whole;
  return mixing;
}

}  // namespace starling::cluster
