// A cluster grows as a whole: its nodes leave it, and meet again with the larger address book.
// tests/model/growth.pml checks that the two clusters never both run.

#include <utility>

#include "node/cluster/membership.h"

namespace starling::cluster {

namespace {
constexpr Instant kExplainEvery = std::chrono::seconds(10);
}  // namespace

// The last admission ends this cluster, and the larger one needs every founder. So a node publishes
// a new one only while all take part. That of a dead node must not count.
std::uint64_t Membership::admission(std::uint64_t published) const {
  const std::uint64_t wanted = started_id_ != 0 && !stops_ ? options_.admits() : 0;
  if (wanted == 0 || wanted == published) return wanted;
  return has_all_nodes() && state_.view(options_.self).id == view_.id ? wanted : 0;
}

// This also replaces the wishes of an earlier process of this node.
void Membership::publish_wishes(bool stop) {
  stops_ |= stop;
  const Wishes& known = state_.wishes(options_.self);
  const bool has_run = started_id_ != 0;
  // A node that returns counts again when the others have taken it into a view.
  const Wishes own{known.revision + 1, stops_, admission(known.admits),
                   leaves_ || (known.left && !has_run)};
  if (own.stop == known.stop && own.admits == known.admits && own.left == known.left) return;
  state_.merge_wishes(options_.self, own);
  network_.broadcast_state();
}

// A death may cut this node off from some admissions. A node that has grown knew all of them.
void Membership::grow_if_admitted(bool others_have_grown) {
  publish_wishes();
  explain_late_growth();
  const std::uint64_t admits = state_.wishes(options_.self).admits;
  if (admits == 0) return;
  for (NodeId i = 0; i < num_nodes_ && !others_have_grown; ++i)
    if (state_.wishes(i).admits != admits) return;
  throw Growth{num_nodes_, step_, {}, state_.statement(num_nodes_)};
}

std::string Membership::obstacle_to_growth() const {
  if (started_id_ == 0)
    return "this node has not joined the run; if the others have the new nodes, start it again";
  const View view = state_.view(options_.self);
  std::vector<NodeId> missing, unwilling, differing;
  for (NodeId i = 0; i < num_nodes_; ++i) {
    const std::uint64_t admits = state_.wishes(i).admits;
    if (!view.holds(i)) missing.push_back(i);
    if (admits != options_.admits()) (admits == 0 ? unwilling : differing).push_back(i);
  }
  if (!missing.empty()) return "it needs " + list(missing) + ", with the old address book";
  if (!differing.empty()) return "the new nodes or their keys differ on " + list(differing);
  return unwilling.empty() ? "" : "no admission yet from " + list(unwilling);
}

void Membership::explain_late_growth() {
  if (options_.admits() == 0) {
    explains_growth_at_.reset();
    reported_obstacle_.clear();
    return;
  }
  const Instant now = transport_.now();
  if (explains_growth_at_ && now < *explains_growth_at_) return;
  if (!std::exchange(explains_growth_at_, now + kExplainEvery)) return;
  const std::string obstacle = obstacle_to_growth();
  if (!obstacle.empty() && std::exchange(reported_obstacle_, obstacle) != obstacle)
    options_.warn("the cluster does not grow yet: " + obstacle);
}

// Nodes that have not arrived here may still be a majority of the smaller cluster.
bool Membership::awaits_founders() const {
  for (NodeId i = 0; options_.grown && i < options_.grown->founders; ++i)
    if (state_.samples(i) == 0) return true;
  return false;
}

}  // namespace starling::cluster
