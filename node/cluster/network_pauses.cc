// Nodes that must wait: one that flaps, and one whose address book is outdated.

#include <algorithm>

#include "node/cluster/network.h"

namespace starling::cluster {

namespace {
std::string in_seconds(Instant pause) {
  return std::to_string(std::chrono::ceil<std::chrono::seconds>(pause).count()) + " s";
}
}  // namespace

void Network::count_loss(NodeId node) {
  Edge* const edge = edge_to(node);
  if (edge) edge->is_loss_counted = true;
  const auto pause = flapping_.note_loss(node, transport_.now());
  if (!pause) return;
  note("node " + std::to_string(node) + " stays out for " + in_seconds(*pause) +
       ", because it is lost again and again");
  if (!edge) return;
  stop_dialing(*edge);
  drop_session(*edge, "it is lost again and again");
  mark_down(*edge, Cause::restarted);
}

std::optional<Refusal> Network::refusal_of_flapper(NodeId node) const {
  const auto pause = flapping_.pause_of(node, transport_.now());
  if (!pause) return std::nullopt;
  return Refusal{"the others go on without this node for " + in_seconds(*pause) +
                     ", because they have lost it again and again",
                 ReasonCode::flaps};
}

Refusal Network::notice_of_removal(NodeId node) const {
  return {"the address book of node " + std::to_string(options_.self) + " has removed node " +
              std::to_string(node) + "; stop it. To return, its host needs a new id",
          ReasonCode::outdated};
}

}  // namespace starling::cluster
