#pragma once

#include <algorithm>
#include <memory>
#include <span>
#include <vector>

#include "consensus/objectives/objective.h"
#include "consensus/program/operation.h"
#include "consensus/robust/robust_mix.h"

namespace starling::execution {

// Gossip steps on whole vectors, by a robust rule. A SendOverride may replace what a node sends.
//
// Requires  settings and objectives outlive it.
template <class Real>
class RobustLockstep {
 public:
  RobustLockstep(const Settings& settings, std::span<Objective* const> objectives) {
    for (NodeId i = 0; i < objectives.size(); ++i)
      nodes_.push_back(std::make_unique<Node>(settings, i, *objectives[i]));
  }
  // Step k of all nodes' mixes: makes y_{k+1} from y_k.
  void step(Gossip& gossip, std::uint32_t k, std::span<MixOperation<Real>* const> mixes);
  const RobustMix<Real>& mix(NodeId i) const { return nodes_[i]->mix; }

 private:
  struct Node {
    Node(const Settings& settings, NodeId self, Objective& objective)
        : send_override(make_send_override<Real>(settings, self)),
          mix(settings.mixing,
              [&objective](const Real* x) { return objective.gradient<Real>(x, nullptr); }) {}
    bool replaces(NodeId neighbor) const {
      return send_override && send_override->replaces(neighbor);
    }
    const std::unique_ptr<SendOverride<Real>> send_override;  // null: an honest node
    RobustMix<Real> mix;
    std::vector<std::vector<Real>> sent;  // to each neighbor, where send_override replaces
    std::vector<Real*> sent_pointers;
  };
  std::vector<std::unique_ptr<Node>> nodes_;
  std::vector<const Real*> received_;
};

template <class Real>
void RobustLockstep<Real>::step(Gossip& gossip, std::uint32_t k,
                                std::span<MixOperation<Real>* const> mixes) {
  const auto size = static_cast<std::size_t>(mixes[0]->at(k).size());
  const std::uint64_t round = mixes[0]->round + k;
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    Node& node = *nodes_[i];
    if (!node.send_override) continue;
    const GossipRow row = gossip.row(round, i);
    received_.clear();
    for (const NodeId j : row.sources) received_.push_back(mixes[j]->at(k).data());
    node.sent.resize(row.sources.size());
    node.sent_pointers.clear();
    for (auto& vector : node.sent) {
      vector.resize(size);
      node.sent_pointers.push_back(vector.data());
    }
    node.send_override->write(mixes[i]->stream, round, gossip, mixes[i]->at(k).data(), received_,
                              size, node.sent_pointers);
  }
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    const GossipRow row = gossip.row(round, i);
    received_.clear();
    for (const NodeId j : row.sources) {
      const Real* sent = mixes[j]->at(k).data();
      if (nodes_[j]->replaces(i)) {
        const auto around = gossip.row(round, j).sources;
        const auto at = std::lower_bound(around.begin(), around.end(), i) - around.begin();
        sent = nodes_[j]->sent[static_cast<std::size_t>(at)].data();
      }
      received_.push_back(sent);
    }
    nodes_[i]->mix.combine(mixes[i]->at(k).data(), received_, row, size,
                           mixes[i]->at(k + 1).data());
  }
}

}  // namespace starling::execution
