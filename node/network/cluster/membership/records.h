#pragma once

#include <deque>

#include "consensus/execution/mixing_way.h"
#include "node/network/cluster/mask_keys.h"
#include "node/network/cluster/membership/cluster_kind.h"

namespace starling::cluster {

// The record that this node contributes to a view, and which records of the others fit it.
class Records {
 public:
  Records(Member& member, const ClusterKind& kind) : member_(member), kind_(kind) {
    const Settings& settings = member.settings;
    const bool may_add =
        confirms(settings) || may_score(settings) || settings.objective.chooses_penalty();
    if (member.masks_sums() || (!member.options.mask_secret.empty() && may_add))
      mask_keys_.emplace(member.options.mask_secret);
  }

  // Returns false if this node has prepared a view with this id before.
  bool is_new(const View& view);
  // Computes the mixing of this view without the lock, and publishes the record.
  // has_received: a model, so that the record replaces one of the same view.
  Mixing prepare(Lock& lock, const View& view, bool has_received);
  std::vector<Prepared> of(const View& view) const;  // by rank; empty if one is missing
  // Everybody waits for each record. So a member that sends none must not stop the others.
  void expel_undecided(const View& view);

  void begin_view(const View& view, std::span<const Prepared> records);
  const SumMasks* masks() const { return masks_.get(); }  // of that view; null: none

 private:
  Mixing mixing_of(const View& view, bool is_whole, MixingNeed need,
                   std::span<const double> samples);
  Prepared describe_models(const View& view) const;
  bool agrees(NodeId node, const View& view) const;

  Member& member_;
  const ClusterKind& kind_;
  std::deque<std::uint64_t> prepared_ids_;  // the latest ones
  std::uint64_t num_revisions_ = 0;
  NodeRecord own_;
  std::optional<std::pair<std::uint64_t, Mixing>> whole_mixing_;  // with its switch
  std::vector<double> whole_samples_;                             // and the rows that it weighs
  std::optional<MaskKeys> mask_keys_;
  std::unique_ptr<const SumMasks> masks_;
};

}  // namespace starling::cluster
