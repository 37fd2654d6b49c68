#include "consensus/execution/lockstep.h"

#include <algorithm>

#include "consensus/descent/exact_sum.h"
#include "consensus/execution/late_gradients.h"
#include "consensus/execution/packed_mix.h"
#include "consensus/execution/requirements.h"
#include "consensus/execution/robust_lockstep.h"
#include "consensus/kernels/mix.h"

namespace starling::execution {

// The executor of one node. Mixes wait until all nodes have begun them; gradients finish at once.
template <class Real>
class LockstepExecutor final : public Executor<Real> {
 public:
  explicit LockstepExecutor(Objective& objective) : objective_(objective) {}
  void bind(Context<Real>& context) { context_ = &context; }

  void start_mix(MixOperation<Real>& operation) override {
    if (parcels_) {
      if (operation.y[0].size() > 0 && !operation.monitors) return own_.push_back(&operation);
      operation.stream = num_common_mixes_++;
      operation.round = 0;  // each node counts its own rounds, and the graph is static
    }
    begun_.push_back(&operation);
  }
  void filled(MixOperation<Real>&, std::size_t) override {}
  void start_gradient(GradientOperation<Real>& operation) override {
    try {
      if (replay_ && operation.may_be_late)
        replay_->answer(operation, context_->step());
      else
        evaluate(objective_, scale(), operation);
    } catch (...) {
      operation.error = std::current_exception();
    }
    ++gradient_use_.computed;
    if (!operation.monitors) gradient_use_.use(0);
    context_->finish(operation);
  }
  void replay(const Settings& settings, NodeId self, const std::string& events,
              ParcelReplay<Real>* parcels) {
    events_.emplace(self, events);
    parcels_ = parcels;
    if (settings.synchrony.late_gradients())
      replay_.emplace(settings, *events_,
                      [this](GradientOperation<Real>& job) { evaluate(objective_, scale(), job); });
  }
  unsigned timed(unsigned value) override { return events_ ? events_->next(Event::round) : value; }
  // Returns whether the mixes of a step have finished.
  bool exchange_parcels(NodeId self) {
    if (own_.empty() || !parcels_->exchange(self, *events_, own_)) return false;
    for (MixOperation<Real>* mix : std::exchange(own_, {})) {
      mix->result.swap(mix->y[0]);
      context_->finish(*mix);
      context_->release(*mix);
    }
    return true;
  }
  bool repeats_rounds() const override { return false; }
  Objective* taker_of_steps() const override {
    return objective_.has_local_steps() ? &objective_ : nullptr;
  }
  starling_data data() const override { return objective_.data(); }
  CellLimits cell_limits() const override { return objective_.cell_limits(); }

  Queue<MixOperation<Real>*>& begun() { return begun_; }
  const GradientUse& gradient_use() const { return gradient_use_; }

 private:
  double scale() const {  // a switch may change it
    const std::vector<double>& scales = context_->parameters().objective_scale;
    return scales.empty() ? 1 : scales[context_->rank()];
  }

  Objective& objective_;
  Context<Real>* context_ = nullptr;
  GradientUse gradient_use_;
  Queue<MixOperation<Real>*> begun_;        // in program order
  std::optional<LateReplay<Real>> replay_;  // nothing: all gradients are in time
  std::optional<EventReader> events_;
  ParcelReplay<Real>* parcels_ = nullptr;  // null: mixes wait for all neighbors
  std::vector<MixOperation<Real>*> own_;   // the mixes of this step that travel as parcels
  std::uint32_t num_common_mixes_ = 0;
};

template <class Real>
struct Lockstep<Real>::Node {
  Node(const Settings& settings, const RunParameters& parameters, NodeId self, Objective& objective,
       Pool& pool, std::function<void(std::uint64_t)> before_step, const AlgorithmEntry* algorithm,
       std::uint64_t first_step, const std::vector<double>& optimum, SharedDistances& distances)
      : executor(objective),
        context(parameters, objective.dimension(),
                Chunks::of(objective.dimension(), settings.chunk, sizeof(Real)).length, pool,
                executor),
        runner(settings, self, context, optimum, std::move(before_step), algorithm, first_step,
               &distances) {
    executor.bind(context);
    objective.initial(context.state("x").data());
  }
  LockstepExecutor<Real> executor;
  Context<Real> context;
  Runner<Real> runner;
  CostShares frames, frame_bytes;
  std::optional<Vector<Real>> kept_model;
};

template <class Real>
Lockstep<Real>::Lockstep(const Settings& settings, RunParameters parameters,
                         std::span<Objective* const> objectives, const AlgorithmEntry* algorithm,
                         std::uint64_t first_step)
    : settings_(settings),
      parameters_(std::move(parameters)),
      gossip_(parameters_),
      packed_(std::make_unique<PackedMix<Real>>()),
      piggybacks_before_(objectives.size()) {
  // The records of all nodes together, 35 MB; up to 128 nodes, each keeps as many as a real one.
  constexpr std::size_t kAllRecords = 1 << 16, kLeastRecords = 4;
  const std::size_t records =
      std::clamp(kAllRecords / objectives.size(), kLeastRecords, ContractionRecorder::kRecords);
  std::vector<double> optimum;  // of the global objective, so all nodes have the same
  if (settings.stop.relative_error > 0 && objectives[0]->has_optimum()) {
    optimum = objectives[0]->optimum();
    distances_.squares.resize(objectives.size());
  }
  for (NodeId i = 0; i < objectives.size(); ++i) {
    const auto before_step = [this, i](std::uint64_t step) {
      if (kept_step_ == step) nodes_[i]->kept_model = context(i).state("x");
      if (observe_) observe_(i, step);
    };
    nodes_.push_back(std::make_unique<Node>(settings_, parameters_, i, *objectives[i], pool_,
                                            before_step, algorithm, first_step, optimum,
                                            distances_));
    context(i).recorder().keep_at_most(records);
  }
  if (mixes_whole_vectors(settings_))
    robust_ = std::make_unique<RobustLockstep<Real>>(settings_, objectives);
}

template <class Real>
Lockstep<Real>::~Lockstep() = default;

template <class Real>
void Lockstep<Real>::plan_switches(
    const std::vector<std::shared_ptr<const PlannedSwitch>>& switches) {
  for (auto& node : nodes_)
    node->runner.plan_switches([switches, next = std::size_t{0}](bool taken) mutable {
      if (taken) ++next;
      return next < switches.size() ? switches[next] : nullptr;
    });
}

template <class Real>
void Lockstep<Real>::replay(const std::vector<std::string>& events) {
  if (settings_.synchrony.parcels())
    parcels_ = std::make_unique<ParcelReplay<Real>>(parameters_.matrix.graph);
  for (NodeId i = 0; i < nodes_.size(); ++i)
    nodes_[i]->executor.replay(settings_, i, events[i], parcels_.get());
}

template <class Real>
const Vector<Real>& Lockstep<Real>::model(NodeId i) {
  return nodes_[i]->kept_model ? *nodes_[i]->kept_model : context(i).state("x");
}
template <class Real>
Runner<Real>& Lockstep<Real>::runner(NodeId i) {
  return nodes_[i]->runner;
}
template <class Real>
Context<Real>& Lockstep<Real>::context(NodeId i) {
  return nodes_[i]->context;
}

template <class Real>
NodeCosts Lockstep<Real>::costs(NodeId i) const {
  const Node& node = *nodes_[i];
  return {node.executor.gradient_use(), node.frames, node.frame_bytes};
}

template <class Real>
RunStatus Lockstep<Real>::run() {
  for (;;) {
    for (NodeId i = 0; i < nodes_.size(); ++i) {
      try {
        nodes_[i]->runner.advance();
      } catch (const BrokenNode& error) {  // lockstep has no views, so the run ends
        throw BrokenNode("node " + std::to_string(i) + ": " + error.what());
      }
    }
    bool exchanged = false;
    for (int pass = 0; parcels_ && pass < 2; ++pass)  // after the first pass, all nodes have sent
      for (NodeId i = 0; i < nodes_.size(); ++i)
        exchanged |= nodes_[i]->executor.exchange_parcels(i);
    if (exchanged) continue;
    bool all_ended = true, all_begun = true;
    for (auto& node : nodes_) {
      all_ended = all_ended && node->runner.ended();
      all_begun = all_begun && !node->executor.begun().empty();
    }
    if (all_ended) {
      const auto failed = [](auto& node) { return node->runner.status() == RunStatus::failed; };
      return std::ranges::any_of(nodes_, failed) ? RunStatus::failed : nodes_[0]->runner.status();
    }
    if (!all_begun) throw_stalled();
    mix(next_stream_++);
  }
}

// Makes all K gossip steps of one mix, for all nodes.
template <class Real>
void Lockstep<Real>::mix(std::uint32_t stream) {
  // All nodes have begun this mix, so all have already made a switch that precedes it.
  gossip_.adopt(nodes_[0]->context.parameters());
  mixes_.clear();
  for (auto& node : nodes_) mixes_.push_back(node->executor.begun().front());
  const MixOperation<Real>& first = *mixes_[0];
  const auto size = first.y[0].size();
  for (const MixOperation<Real>* operation : mixes_)
    if (operation->stream != stream || operation->steps != first.steps ||
        operation->round != first.round || operation->y[0].size() != size ||
        !operation->piggyback != !first.piggyback)
      throw std::logic_error("the nodes begin different mixes with number " +
                             std::to_string(stream));
  const bool robust = robust_ && size > 0;
  const bool packs = !robust && PackedMix<Real>::suits(mixes_);
  if (packs) count_frames([frames = packed_->run(gossip_, mixes_)](NodeId i) { return frames[i]; });
  for (std::uint32_t k = 0; !packs && k < static_cast<std::uint32_t>(first.steps); ++k) {
    if (robust)
      robust_->step(gossip_, k, mixes_);
    else if (first.has_words())
      step_on_words(k);
    else
      gossip_step(k);
    if (first.piggyback) merge_piggybacks(k);
    count_frames(
        [&](NodeId i) { return gossip_.row(first.round, k, first.plan, i).targets.size(); });
  }
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    Node& node = *nodes_[i];
    MixOperation<Real>& operation = *mixes_[i];
    node.executor.begun().pop_front();
    operation.result.swap(operation.at(static_cast<std::uint32_t>(operation.steps)));
    if (robust) node.context.account(robust_->mix(i));
    node.context.finish(operation);
    node.context.release(operation);
  }
}

template <class Real>
void Lockstep<Real>::gossip_step(std::uint32_t k) {
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    MixOperation<Real>& own = *mixes_[i];
    const GossipRow row = gossip_.row(own.round, k, own.plan, i);
    const double omega = own.omega(k);
    const auto size = static_cast<std::size_t>(own.y[0].size());
    values_.clear();
    weights_.clear();
    for (const NodeId j : row.sources) values_.push_back(mixes_[j]->at(k).data());
    for (const double w : row.weights) weights_.push_back(static_cast<Real>(w * own.scale()));
    const Real* y = own.at(k).data();
    Real* out = own.at(k + 1).data();
    mix_row<Real>(y, omega != 0 ? out : nullptr, values_, weights_.data(), static_cast<Real>(omega),
                  static_cast<Real>(row.excess), size, out);
  }
}

template <class Real>
void Lockstep<Real>::step_on_words(std::uint32_t k) {
  std::vector<const void*> sources;
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    MixOperation<Real>& own = *mixes_[i];
    const GossipRow row = gossip_.row(own.round, k, own.plan, i);
    sources.clear();
    for (const NodeId j : row.sources) sources.push_back(mixes_[j]->at(k).data());
    own.step_on_words(k, row.weights, own.at(k).data(), sources, 0,
                      static_cast<std::size_t>(own.y[0].size()), own.at(k + 1).data());
  }
}

template <class Real>
void Lockstep<Real>::merge_piggybacks(std::uint32_t k) {
  for (NodeId i = 0; i < nodes_.size(); ++i) piggybacks_before_[i] = *mixes_[i]->piggyback;
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    MixOperation<Real>& own = *mixes_[i];
    const GossipRow row = gossip_.row(own.round, k, own.plan, i);
    piggybacks_.clear();
    for (const NodeId j : row.sources) piggybacks_.push_back(&piggybacks_before_[j]);
    merge(*own.piggyback, piggybacks_, row.weights, own.scale(), own.omega(k));
  }
}

// A node sends each chunk to all its targets. The first chunk carries the piggyback.
template <class Real>
template <class Targets>
void Lockstep<Real>::count_frames(Targets targets_of) {
  const MixOperation<Real>& first = *mixes_[0];
  const auto size = static_cast<std::size_t>(first.y[0].size());
  const std::uint64_t chunks = Chunks::of(size, settings_.chunk, sizeof(Real)).count();
  if (first.piggyback && piggyback_bytes_ == 0) {
    Piggyback sent = *first.piggyback;
    if (!distances_.squares.empty() && !parameters_.mix.sum) sent.table = distances_.squares;
    piggyback_bytes_ = encode(sent).size();
  }
  const std::uint64_t vector =
      first.compressed ? first.compressed.encoded().bytes.size() : size * sizeof(Real);
  const std::uint64_t bytes = vector + (first.piggyback ? piggyback_bytes_ : 0);
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    const std::uint64_t targets = targets_of(i);
    Node& node = *nodes_[i];
    (first.monitors ? node.frames.monitor : node.frames.algorithm) += targets * chunks;
    (first.monitors ? node.frame_bytes.monitor : node.frame_bytes.algorithm) += targets * bytes;
  }
}

template <class Real>
void Lockstep<Real>::throw_stalled() const {
  if (parcels_) throw ReplayError("the events take a parcel that no node has sent");
  std::string waiting;
  for (NodeId i = 0; i < nodes_.size(); ++i) {
    auto& node = *nodes_[i];
    if (node.executor.begun().empty())
      waiting += (waiting.empty() ? "" : ", ") + std::string("node ") + std::to_string(i) +
                 (node.runner.ended() ? " has ended"
                  : node.runner.returned_early()
                      ? " has returned from its algorithm before the agreed stop"
                      : " has begun no mix");
  }
  throw StalledError("lockstep cannot continue: some nodes have begun mix " +
                     std::to_string(next_stream_) + ", but " + waiting);
}

template class Lockstep<float>;
template class Lockstep<double>;

}  // namespace starling::execution
