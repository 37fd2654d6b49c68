// Paths between nodes whose configured edges do not work: after a death, or behind firewalls.

#include <algorithm>

#include "node/cluster/membership.h"

namespace starling::cluster {

namespace {
// By then, both ends of an edge have tried it.
constexpr Instant kEdgeOverdue = std::chrono::seconds(10);
}  // namespace

// The lowest node of a component dials the missing nodes in turn. This makes a new path between
// parts that have lost their last one.
void Membership::repair(const View& view) {
  if (is_open()) return;
  if (has_all(view) || view.members[0] != options_.self)
    return network_.dial_for_repair(std::nullopt);
  const Instant now = transport_.now();
  if (now - repaired_at_ < std::chrono::duration<double>(options_.grace_s)) return;
  repaired_at_ = now;
  const bool urgent = has_leavers() && awaits_cut_off_nodes(view);
  for (NodeId tried = 0; tried < num_nodes_; ++tried) {
    repair_to_ = (repair_to_ + 1) % num_nodes_;
    if (!view.holds(repair_to_) && network_.listens(repair_to_) &&
        !(urgent && has_left(repair_to_)))
      return network_.dial_for_repair(repair_to_);
  }
}

bool Membership::cannot_connect(const Edge& edge) const {
  return !network_.listens(edge.u) && !network_.listens(edge.v);
}

bool Membership::others_only_dial(const View& view) const {
  return std::ranges::none_of(
      view.members, [this](NodeId i) { return i != options_.self && network_.listens(i); });
}

// Before the first view, a node cannot tell a late neighbor from one behind a firewall. So it looks
// for other paths, and gives them up if the configured graph turns out to work.
void Membership::find_paths(const View& view) {
  const Instant now = transport_.now();
  if (!has_all(view)) incomplete_at_ = now;
  if (is_open() || needs_whole_graph() || !network_.donors().empty()) return;
  if (state_.complete() && !has_begun(view)) return network_.drop_repair_edges();
  const auto cuts_off = [&](const Edge& edge) {
    return cannot_connect(edge) && view.holds(edge.u) != view.holds(edge.v);
  };
  const Instant waited = now - waits_since_;
  if (waited > kEdgeOverdue || (has_met_all_ && !has_all(view)) ||
      (view.members[0] == options_.self && std::ranges::any_of(state_.edges(), cuts_off)))
    repair(view);
}

// Whether all nodes are present, with every configured edge that can work.
bool Membership::has_first_graph(const View& view) const {
  if (!has_all(view)) return false;
  if (needs_whole_graph()) return state_.complete();
  if (transport_.now() - incomplete_at_ > kEdgeOverdue) return true;
  const bool complete = state_.complete();
  for (std::size_t e = 0; e < state_.edges().size(); ++e) {
    const Edge& edge = state_.edges()[e];
    const bool up = state_.edge(e).up();
    if (state_.is_repair_edge(edge.u, edge.v) ? up && complete
                                              : !up && !complete && !cannot_connect(edge))
      return false;
  }
  return true;
}

// Only the first start waits for edges. In a later view, those of a new node may be on their way.
void Membership::report_detours(const View& view, bool edges_are_overdue) {
  if (is_open()) return;
  edges_due_at_.reset();
  std::string missing, added;
  bool has_news = false;
  for (std::size_t e = 0; e < state_.edges().size(); ++e) {
    const auto [u, v] = state_.edges()[e];
    const bool up = state_.edge(e).up();
    if (!view.holds(u) || !view.holds(v) || !state_.required().adjacent(u, v) ||
        up != state_.is_repair_edge(u, v))
      continue;
    if (!up) {
      const bool has_worked = state_.edge(e).counter > 1;
      if (has_worked && has_model_) continue;  // the log has its failure
      if (!edges_are_overdue && !cannot_connect({u, v})) {
        edges_due_at_ = transport_.now() + kEdgeOverdue;
        continue;
      }
      has_news |= reported_edges_.insert({u, v}).second;
    }
    std::string& names = up ? added : missing;
    names += (names.empty() ? "" : ", ") + std::to_string(u) + "-" + std::to_string(v);
  }
  if (!has_news) return;
  options_.warn("neither end can reach the other on edge " + missing +
                "; the run uses the other edges" + (added.empty() ? "" : " and " + added));
}

}  // namespace starling::cluster
