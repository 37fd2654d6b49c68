#include "tools/plan/step_clock.h"

#include <algorithm>
#include <queue>

#include "consensus/mixing/sum_planner.h"

namespace starling::tools {
namespace {

constexpr double kMessage_s = 30e-6;    // from the network card to the next message
constexpr std::size_t kMostPieces = 8;  // more hardly overlap better
// The first step starts on all nodes at once, so only the others count.
constexpr std::size_t kPlayedSteps = 3;

class StepClock {
 public:
  // ways  one for all pieces, or one for each
  StepClock(const Links& links, const Mixing& mixing, std::span<const MixPlan> ways,
            const StepLoad& load)
      : links_(links),
        load_(load),
        n_(links.nodes),
        rounds_(static_cast<std::size_t>(std::ranges::max(ways, {}, &MixPlan::steps).steps())),
        ways_(ways.size()),
        pieces_(ways_ > 1 ? ways_ : std::min(static_cast<std::size_t>(load.pieces), kMostPieces)),
        lines_(links),
        free_s_(std::size_t{n_} * n_),
        next_(n_ * pieces_),
        arrived_(n_ * pieces_ * rounds_ * kPlayedSteps),
        done_(n_) {
    Gossip gossip(mixing);
    for (const MixPlan& plan : ways)
      for (std::uint32_t k = 0; k < rounds_; ++k)
        for (NodeId i = 0; i < n_; ++i) {
          const GossipRow row = gossip.row(0, k, &plan, i);
          rows_.push_back({row.sources.size(), {row.targets.begin(), row.targets.end()}});
        }
  }

  double run() {
    for (NodeId i = 0; i < n_; ++i) events_.push({0, i, kBegins, 0});
    while (!events_.empty()) {
      const Event event = events_.top();
      events_.pop();
      now_s_ = event.at_s;
      if (std::isinf(now_s_)) return now_s_;
      if (event.piece == kBegins) {
        for (std::size_t piece = 0; piece < pieces_; ++piece) send(event.node, piece);
        for (std::size_t piece = 0; piece < pieces_; ++piece) advance(event.node, piece);
      } else {
        ++arrived(event.node, event.piece, event.round);
        advance(event.node, event.piece);
      }
    }
    return (ended_s_[kPlayedSteps - 1] - ended_s_[0]) / (kPlayedSteps - 1);
  }

 private:
  static constexpr std::size_t kBegins = SIZE_MAX;
  // A piece arrives, or a node begins to send. Rounds count through all steps.
  struct Event {
    double at_s;
    NodeId node;
    std::size_t piece, round;
    auto operator<=>(const Event&) const = default;
  };
  struct Row {
    std::size_t sources;
    std::vector<NodeId> targets;
  };
  struct Place {
    std::size_t round = 0;
    bool has_sent = false;
  };

  const Row& row(NodeId i, std::size_t piece, std::size_t round) const {
    return rows_[(piece % ways_ * rounds_ + round % rounds_) * n_ + i];
  }
  std::size_t& arrived(NodeId i, std::size_t piece, std::size_t round) {
    return arrived_[(round * n_ + i) * pieces_ + piece];
  }

  void send(NodeId i, std::size_t piece) {
    Place& place = next_[i * pieces_ + piece];
    place.has_sent = true;
    const double bytes = load_.bytes / static_cast<double>(pieces_);
    for (const NodeId j : row(i, piece, place.round).targets) {
      double& free_s = free_s_[std::size_t{i} * n_ + j];
      free_s = std::max(std::max(free_s, now_s_) + bytes / links_.bandwidth_of(i, j),
                        lines_.carry(i, j, bytes, now_s_));
      if (!links_.connects(i, j)) free_s = HUGE_VAL;
      events_.push({free_s + links_.latency_of(i, j) + kMessage_s, j, piece, place.round});
    }
  }

  void advance(NodeId i, std::size_t piece) {
    Place& place = next_[i * pieces_ + piece];
    while (place.has_sent && arrived(i, piece, place.round) == row(i, piece, place.round).sources) {
      place = {place.round + 1, false};
      if (place.round % rounds_ != 0) {
        send(i, piece);
      } else if (++done_[i] % pieces_ == 0) {
        ended_s_[place.round / rounds_ - 1] = now_s_;
        if (place.round < rounds_ * kPlayedSteps)
          events_.push({now_s_ + load_.compute_s, i, kBegins, 0});
      }
    }
  }

  const Links& links_;
  const StepLoad load_;
  const NodeId n_;
  const std::size_t rounds_, ways_, pieces_;
  LineQueues lines_;
  std::vector<double> free_s_;  // of each connection
  std::vector<Row> rows_;
  std::vector<Place> next_;  // of each piece of each node
  std::vector<std::size_t> arrived_, done_;
  std::priority_queue<Event, std::vector<Event>, std::greater<>> events_;
  double now_s_ = 0, ended_s_[kPlayedSteps] = {};  // on the last node
};

}  // namespace

double step_seconds(const Links& links, const Mixing& mixing, const MixPlan& plan,
                    const StepLoad& load) {
  const auto words = static_cast<std::uint64_t>(load.bytes) / sizeof(std::uint64_t);
  const bool is_split = plan.sum && splits_sum(*plan.sum, words);
  return StepClock(links, mixing, is_split ? plan.sum->trees : std::span(&plan, 1), load).run();
}

}  // namespace starling::tools
