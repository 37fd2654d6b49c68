#include "node/simulation/fault_stories.h"

#include <algorithm>
#include <numeric>

namespace starling::simulation {

namespace {

constexpr double kRun_s = 100, kLongestGradient_s = 2;
constexpr double kStartLimit_s = 60;   // the default
constexpr double kGuestIsGone_s = 10;  // for its donor

class Teller {
 public:
  Teller(FaultPlan& plan, RandomStream draw, Graces graces)
      : plan_(plan), draw_(draw), graces_(graces), cast_(plan.start_s.size()) {
    std::iota(cast_.begin(), cast_.end(), 0);
    for (std::size_t k = cast_.size(); k > 1; --k) std::swap(cast_[k - 1], cast_[draw_.below(k)]);
  }

  // A minority dies early, and the rest later. The minority returns with just enough others, whose
  // disks are new or old. The nodes with the best model come after the start.
  void latecomers() {
    const double early_s = between(8, 15), outage_s = between(45, 55);
    const Fault::Kind mishap = draw_.below(2) == 0 ? Fault::Kind::new_disk : Fault::Kind::old_disk;
    const std::size_t minority = (cast_.size() - 1) / 2, majority = cast_.size() / 2 + 1;
    for (std::size_t k = 0; k < cast_.size(); ++k) {
      const double back_s = outage_s + between(0.5, 2);
      if (k < minority) {
        kill(cast_[k], early_s, back_s - early_s);
      } else if (k < majority) {
        add(mishap, cast_[k], early_s);
        kill(cast_[k], outage_s, back_s - outage_s);
      } else {
        kill(cast_[k], outage_s, kStartLimit_s + between(15, 25));
      }
    }
  }

  // A node is removed. Then enough others for a majority with it are restored from a backup.
  void backups() {
    if (cast_.size() < 3) return;
    const double removal_s = between(10, 20), loss_s = removal_s + between(10, 15);
    add(Fault::Kind::remove, cast_[0], removal_s, between(0, 1));
    const double backup_s = removal_s - between(1, 3);
    for (std::size_t k = 1; k <= cast_.size() / 2; ++k) {
      add(Fault::Kind::backup, cast_[k], backup_s, loss_s + between(24, 28) - backup_s);
      kill(cast_[k], loss_s, between(0.2, 1));
    }
  }

  // One node dies or freezes again and again, each time just after it has returned.
  void flaps() {
    const bool freezes = draw_.below(2) == 0;
    for (double at_s = between(3, 6); at_s < 0.9 * kRun_s;) {
      const double away_s = freezes ? graces_.silent_s + graces_.closed_s * between(0.2, 0.6)
                                    : graces_.closed_s * between(0.5, 1.2);
      if (freezes)
        add(Fault::Kind::freeze, cast_[0], at_s, away_s);
      else
        kill(cast_[0], at_s, away_s);
      at_s += away_s + between(0.5, 1);
    }
  }

  void hangs() { add(Fault::Kind::hung_disk, cast_[0], between(2, 20), between(45, 60)); }

  // A guest freezes while it fetches a model in small parts. Another one then makes the donor
  // renew its copy.
  void fetches() {
    if (cast_.size() < 3) return;
    plan_.part_bytes = 2;
    plan_.link.delay_s = 0.05;
    constexpr int kRounds = 3;
    for (int round = 0; round < kRounds; ++round) {
      const double at_s = 5 + round * kRun_s / kRounds, back_s = at_s + 2 * graces_.closed_s;
      const double frozen_s = back_s + between(0.3, 1.2);
      kill(cast_[0], at_s, back_s - at_s);
      add(Fault::Kind::freeze, cast_[0], frozen_s, kGuestIsGone_s + 5);
      kill(cast_[1], frozen_s + kGuestIsGone_s, 1);
      std::rotate(cast_.begin(), cast_.begin() + 2, cast_.end());
    }
  }

  // Nodes die and return, which leaves repair edges, and others ask for graphs. A switch often has
  // the time to end, or to show that it hangs. Otherwise the next fault follows at once.
  void rewires(double run_s) {
    constexpr double kCalm_s = 22, kMoment_s = 0.3;
    const auto any_node = [&] { return cast_[draw_.below(cast_.size())]; };
    plan_.speeds.other_work_s = kMoment_s;
    std::vector<double> back_s(cast_.size(), 0);
    for (double at_s = between(2, 4); at_s < run_s - kCalm_s;) {
      if (const NodeId victim = any_node(); draw_.below(3) > 0 && back_s[victim] < at_s) {
        const double away_s = graces_.closed_s * between(0.5, 8);
        kill(victim, at_s, away_s);
        back_s[victim] = at_s + away_s + kMoment_s;
        // A return during the preparation changes the view, perhaps for the last time.
        at_s += draw_.below(2) == 0 ? between(0, 2 * away_s) : away_s - between(0, kMoment_s);
      }
      add(Fault::Kind::change_graph, any_node(), at_s);
      const std::uint64_t pause = draw_.below(4);
      at_s += pause == 0 ? kCalm_s : pause == 1 ? between(0, kMoment_s) : between(0, 6);
    }
  }

 private:
  double between(double low, double high) { return low + (high - low) * draw_.uniform(); }
  void add(Fault::Kind kind, NodeId node, double at_s, double for_s = 0) {
    Fault& fault = plan_.faults.emplace_back();
    fault.kind = kind;
    fault.node = node;
    fault.at_s = at_s;
    fault.for_s = for_s;
  }
  void kill(NodeId node, double at_s, double restart_after_s) {
    add(Fault::Kind::kill, node, at_s);
    plan_.faults.back().restart_after_s = restart_after_s;
  }

  FaultPlan& plan_;
  RandomStream draw_;
  const Graces graces_;
  std::vector<NodeId> cast_;  // all nodes, in a random order
};

}  // namespace

void add_story(FaultPlan& plan, Story story, RandomStream draw, std::uint64_t steps,
               Graces graces) {
  if (story == Story::none) return;
  plan.speeds.kind = Speeds::Kind::constant;
  const double run_s = story == Story::rewires ? 2 * kRun_s : kRun_s;
  plan.speeds.gradient_s = std::min(run_s / static_cast<double>(steps + 1), kLongestGradient_s);
  plan.expected_s += run_s;
  Teller teller(plan, draw, graces);
  switch (story) {
    case Story::latecomers:
      return teller.latecomers();
    case Story::backups:
      return teller.backups();
    case Story::flaps:
      return teller.flaps();
    case Story::hangs:
      return teller.hangs();
    case Story::rewires:
      return teller.rewires(plan.speeds.gradient_s * static_cast<double>(steps));
    default:
      return teller.fetches();
  }
}

}  // namespace starling::simulation
