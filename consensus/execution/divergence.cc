#include "consensus/execution/divergence.h"

#include "consensus/execution/automatic_step.h"
#include "consensus/execution/derive_parameters.h"
#include "consensus/monitoring/diagnosis.h"
#include "consensus/objectives/objective.h"
#include "topology/text.h"

namespace starling::execution {

template <class Real>
Divergence<Real>::Divergence(const Settings& settings, NodeId self, Context<Real>& context,
                             const AlgorithmEntry* const& algorithm)
    : settings_(settings),
      context_(context),
      algorithm_(algorithm),
      promises_(way_of(settings).contracts),
      monitor_(settings.seed, parameters().matrix.graph.nodes(), self) {
  found_.interval = parameters().spectrum;
}

template <class Real>
void Divergence<Real>::follow_switch(const Settings& in_force) {
  in_force_ = &in_force;
  step_doubt_ = parameters().step_doubt;
}

template <class Real>
Task<bool> Divergence<Real>::begin(bool is_resumed) {
  found_.interval = parameters().spectrum;
  found_.estimate.reset();
  forget_distances();
  if (in_force_->topology.spectrum == "gossip") {
    SpectrumEstimate found = co_await estimate_spectrum(context_, context_.rank(), settings_.seed);
    found_.estimate = std::move(found);
    tune(forced(*in_force_, found_.estimate->interval));
  }
  watch_plan();
  x_at_switch_.reset();
  if ((in_force_ != &settings_ || parameters().follows_switch) && !step_doubt_.empty() &&
      !is_resumed && in_force_->mixing.on_mismatch == "safe")
    x_at_switch_ = context_.state("x");
  co_return true;
}

template <class Real>
int Divergence<Real>::reach() const {
  if (!found_.estimate) return rounds_across(parameters(), context_.round());
  return std::max(static_cast<int>(found_.estimate->diameter), 1);
}

template <class Real>
void Divergence<Real>::tune(const Spectrum& interval) {
  found_.interval = interval;
  Tuning tuning = execution::tune(*in_force_, parameters(), interval);
  step_doubt_ = tuning.step_doubt;
  context_.tune(std::move(tuning));
  context_.recorder().clear();  // its records belong to another plan
}

template <class Real>
void Divergence<Real>::watch_plan() {
  monitor_.begin(context_.plan(), parameters().matrix.stationary[context_.rank()]);
  found_.contraction_promised = promises_ ? context_.plan().contraction : -1;
}

// With a robust rule, one node's infinite values do not end the run: the others refuse them. It
// ends if some node refuses more neighbors than may be Byzantine.
template <class Real>
bool Divergence<Real>::is_broken() const {
  return settings_.mixing.robust() ? context_.outnumbered() : !has_finite_result();
}

// Averaging computes no value after its start, so x itself counts. A robust rule may bring a node
// with an infinite value to a sound x, and exact sums judge their values themselves.
template <class Real>
bool Divergence<Real>::has_finite_result() const {
  constexpr double kLargest = 1e150;  // the square of more overflows, and with it every figure
  return (context_.state("x").template cast<double>().array().abs() < kLargest).all() &&
         (std::isfinite(context_.last_value()) || settings_.mixing.robust() ||
          algorithm_->uses_sums());
}

// The rows of this node may not see the direction in which x grows, but the tracked mean does.
template <class Real>
void Divergence<Real>::observe_objective(const Piggyback& before_entry) {
  if (!context_.has_value() || !forbids_growth(settings_)) return;
  const double own = context_.last_value();
  const bool trusts_mean = !parameters().schedule && !settings_.mixing.robust();
  growth_.observe(trusts_mean ? std::max(own, before_entry.objective) : own,
                  parameters().constants.start_value, parameters().sampling.batch > 0);
}

// A program may give its model any value, and so may a Byzantine node. The tracked mean of the
// drift shows the growth also to a node that happens to lie between the others. But on one-way
// links, that mean may grow by itself. An algorithm that doubles its steps has a watch of its own.
template <class Real>
bool Divergence<Real>::flies_apart(const Piggyback& piggyback) {
  if (algorithm_->ends_by_itself || settings_.objective.kind == "program" ||
      (!promises_ && !settings_.synchrony.parcels()))
    return false;
  const Vector<Real>& x = context_.state("x");
  const double tracked = parameters().schedule ? 0 : std::abs(piggyback.drift);
  // The first mini-batches may miss all large labels, so they do not show the scale of x.
  const Constants& c = parameters().constants;
  const double expected = parameters().sampling.batch > 0 ? c.start_value / c.smoothness : 0;
  return distances_.flies_apart(std::max(context_.drift(), tracked),
                                std::max(context_.dot(x, x), expected));
}

template <class Real>
void Divergence<Real>::enter(Piggyback& piggyback, int mixes) {
  if (monitors()) monitor_.begin_round(piggyback, mixes);
  entered_streams_ = context_.streams();
  is_apart_ = flies_apart(piggyback);
  if (!is_apart_ && !growth_.explodes()) piggyback.requests |= Piggyback::kTogether;
  if (!growth_.has_grown()) piggyback.requests |= Piggyback::kModest;
}

template <class Real>
void Divergence<Real>::read(const Piggyback& piggyback) {
  // Without any mix in this round there is nothing to compare.
  if (monitors() && context_.streams() > entered_streams_) monitor_.end_round(piggyback);
  found_.contraction_measured = monitor_.measured();
  has_grown_ = !(piggyback.requests & Piggyback::kModest);
}

template <class Real>
Task<bool> Divergence<Real>::mend_mismatch(std::uint64_t step, double probe) {
  const ContractionMonitor::Breach breach = *monitor_.breach();
  const bool know_graph = in_force_->topology.spectrum == "edges" && !parameters().schedule;
  const Finding finding =
      co_await diagnose_mixing(context_, context_.rank(), probe, reach(), know_graph);
  std::string what = describe(breach, monitor_.promised(), found_.interval, finding);
  std::optional<Spectrum> safe;
  if (finding.keeps_mean && !breach.one_sided && !parameters().schedule && !context_.plan().relay)
    safe = safe_interval(found_.interval, finding);
  if (safe && in_force_->mixing.on_mismatch == "safe") try {
      tune(*safe);
      note_remedy(step, what,
                  "on the safe interval [-r, r] with r = " + std::to_string(safe->lambda_2()));
      co_return true;
    } catch (const SettingsError& error) {  // needs too many gossip steps
      what += "; " + std::string(error.what());
    }
  found_.mismatches.push_back({step, what});
  mixing_failed_ = true;
  co_return false;
}

// The rounding errors of huge models would stay in the sums that an algorithm keeps.
template <class Real>
bool Divergence<Real>::go_back(std::uint64_t step) {
  if (!x_at_switch_ || step_doubt_.empty()) return false;
  RunParameters as_after_loss = parameters();
  as_after_loss.follows_loss = true;
  Tuning tuning = execution::tune(*in_force_, as_after_loss, found_.interval);
  if (!tuning.step_doubt.empty()) return false;
  const int too_few = context_.plan().steps();
  context_.tune(std::move(tuning));
  step_doubt_.clear();
  context_.return_to(*std::exchange(x_at_switch_, std::nullopt));
  has_grown_ = false;
  growth_ = {};
  note_remedy(step, "the nodes fly apart with shared.mixing.steps = " + std::to_string(too_few),
              "with " + std::to_string(context_.plan().steps()) +
                  " gossip steps, and the nodes go back to their first models on this graph");
  return true;
}

template <class Real>
void Divergence<Real>::note_remedy(std::uint64_t step, const std::string& cause,
                                   const std::string& how) {
  watch_plan();
  found_.mismatches.push_back(
      {step, cause + "; the run continues from step " + std::to_string(step) + " " + how});
}

template <class Real>
std::string Divergence<Real>::why_it_fails(bool at_end) const {
  return (is_apart_ && !at_end ? why_nodes_fly_apart : why_objective_has_grown)(*in_force_) +
         (step_doubt_.empty() ? "" : "; " + step_doubt_);
}

template <class Real>
std::string Divergence<Real>::doubt() const {
  if (!step_doubt_.empty()) return step_doubt_;
  if (growth_.deserves_warning()) return doubt_about_growth(*in_force_);
  if (algorithm_->ends_by_itself) return "";
  return note_on_short_steps(*in_force_, *algorithm_, context_.constants(), parameters(),
                             context_.start_step_size());
}

namespace {
constexpr std::string_view kStateOfWatches = "watches.1";
}

template <class Real>
void Divergence<Real>::carry_watches(ScalarArchive archive) {
  distances_.carry(archive);
  growth_.carry(archive);
  archive(has_grown_);
}

template <class Real>
void Divergence<Real>::save_watches(Snapshot& snapshot) {
  Snapshot own;
  carry_watches(ScalarArchive::save_to(own));
  const auto bytes = std::as_bytes(std::span(own.scalars));
  snapshot.states.push_back({std::string(kStateOfWatches), {bytes.begin(), bytes.end()}});
}

template <class Real>
void Divergence<Real>::take_watches(Snapshot& snapshot) {
  const auto state = std::ranges::find(snapshot.states, kStateOfWatches, &Snapshot::State::name);
  if (state == snapshot.states.end()) return;
  Snapshot own;
  own.scalars.resize(state->values.size() / sizeof(std::uint64_t));
  std::ranges::copy_n(state->values.begin(), std::ssize(own.scalars) * sizeof(std::uint64_t),
                      std::as_writable_bytes(std::span(own.scalars)).begin());
  carry_watches(ScalarArchive::restore_from(own));
  snapshot.states.erase(state);
}

template class Divergence<float>;
template class Divergence<double>;

}  // namespace starling::execution
