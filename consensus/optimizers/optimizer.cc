#include "consensus/optimizers/optimizer.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "consensus/kernels/team.h"
#include "consensus/kernels/vectorized.h"
#include "consensus/optimizers/outer_rule.h"
#include "topology/text.h"

namespace starling::optimizers {

namespace {

template <class Real, class Update, bool decoupled>
void update_vector(const VectorUpdate<Real>& u) {
  const Real kept = kept_by_decay(u, decoupled);
  in_ranges(u.size, (2 + Update::kStates) * u.size, [&](std::size_t begin, std::size_t end) {
    vectorized([&] {
      const VectorUpdate<Real> own = u;  // which no store can change
      STARLING_INDEPENDENT
      for (std::size_t k = begin; k < end; ++k) update_entry<Real, Update, decoupled>(own, kept, k);
    });
  });
}

// Automatic step sizes. With momentum b, each gradient counts 1 / (1 - b) times in total.
double as_ruled(const OptimizerSettings&, double rule) { return rule; }
double momentum_step(const OptimizerSettings& o, double rule) { return rule * (1 - o.momentum); }
// For rules that divide by the size of the gradient, the step size is a length and independent of
// L.
double small_step(const OptimizerSettings&, double) { return 1e-3; }
double larger_step(const OptimizerSettings&, double) { return 1e-2; }
// A tenth of Newton's step.
constexpr double kShareOfNewton = 0.1;
double newton_step(const OptimizerSettings&, double) { return kShareOfNewton; }

template <class Update, bool linear, bool decoupled = false, bool quasi_newton = false>
OptimizerEntry entry(std::string_view name, std::string_view summary, std::string_view source,
                     double (*step_size)(const OptimizerSettings&, double)) {
  return {name,
          summary,
          source,
          Update::kStates,
          step_size,
          update_vector<float, Update, decoupled>,
          update_vector<double, Update, decoupled>,
          linear,
          decoupled,
          quasi_newton};
}

const OptimizerEntry kOptimizers[] = {
    entry<SgdUpdate, true>("sgd", "plain gradient steps", "Robbins & Monro 1951", as_ruled),
    entry<MomentumUpdate, true>("momentum", "a decaying sum of gradients", "Polyak 1964",
                                momentum_step),
    entry<NesterovUpdate, true>("nesterov", "momentum that looks one step ahead",
                                "Nesterov 1983; Sutskever et al. 2013", momentum_step),
    entry<AdamUpdate, false>("adam", "momentum over the root of the mean square",
                             "Kingma & Ba 2015", small_step),
    entry<AdamUpdate, false, true>("adamw", "adam with decoupled weight decay",
                                   "Loshchilov & Hutter 2019", small_step),
    entry<AmsgradUpdate, false>("amsgrad", "adam whose steps never grow again",
                                "Reddi, Kale & Kumar 2018", small_step),
    entry<AdagradUpdate, false>("adagrad", "gradients over the root of their sum of squares",
                                "Duchi, Hazan & Singer 2011", larger_step),
    entry<RmspropUpdate, false>("rmsprop", "gradients over the root of their mean square",
                                "Tieleman & Hinton 2012", larger_step),
    entry<SgdUpdate, false, false, true>("lbfgs", "along the last changes' inverse curvature",
                                         "Liu & Nocedal 1989", newton_step),
};

}  // namespace

std::span<const OptimizerEntry> all_optimizers() { return kOptimizers; }

const OptimizerEntry* find_optimizer(std::string_view name) {
  return find_named(kOptimizers, name);
}

namespace {

// The factor that reduces |g| to the configured norm.
template <class Real>
double clipping(const Context<Real>& self, const Vector<Real>& g, double most) {
  if (most == 0) return 1;
  const double norm = std::sqrt(self.dot(g, g));
  return norm > most ? most / norm : 1;
}

// The states of an optimizer; the last one counts its updates.
using StateNames = const char* const[4];
constexpr StateNames kInner = {"optimizer.0", "optimizer.1", "optimizer.2", "optimizer.t"};
constexpr StateNames kOuter = {"outer.0", "outer.1", "outer.2", "outer.t"};

// Finds the vectors that the optimizer keeps, and returns the number of updates after `count` more.
template <class Real>
double states_after(Context<Real>& self, const OptimizerEntry& entry, int count, Real* states[3],
                    StateNames& names = kInner) {
  if (entry.states == 0) return 0;
  for (int s = 0; s < entry.states; ++s) states[s] = self.state(names[s]).data();
  return static_cast<double>(self.state(names[3], 1)[0] += static_cast<Real>(count));
}

// Two mini-batches differ more by their noise than by the curvature between them, so the steps
// would explode or die away. So do two tracked gradients behind a codec. The true curvature would
// give a direction of at least |g| / L, which is the lower bound. The upper bound keeps the
// automatic step at or below that length.
template <class Real>
void bound_if_noisy(const Context<Real>& self, Vector<Real>& direction, const Vector<Real>& g) {
  const std::uint64_t batch = self.parameters().sampling.batch;
  if ((batch == 0 || batch >= self.rows()) && !self.parameters().has_coded_tracker) return;
  const double length = std::sqrt(self.dot(direction, direction));
  const double least = std::sqrt(self.dot(g, g)) / self.constants().smoothness;
  if (length > 0 && least > 0)  // an objective that states no L has an infinite one
    direction *= static_cast<Real>(std::clamp(length, least, least / kShareOfNewton) / length);
}

// The L-BFGS direction. Clipping and weight decay act on the gradient before L-BFGS sees it, so
// this function takes them out of the update.
template <class Real>
Vector<Real> quasi_newton(Context<Real>& self, const Vector<Real>& from, const Vector<Real>& g,
                          VectorUpdate<Real>& update) {
  const OptimizerSettings& o = self.parameters().optimizer;
  const auto clipped = (update.scale * g).cwiseMax(-update.bound).cwiseMin(update.bound);
  const Vector<Real> whole = self.evaluate(clipped + update.decay * from);
  const Vector<Real> cut = o.clips() ? self.evaluate(g - clipped) : Vector<Real>();
  update.scale = 1;
  update.bound = std::numeric_limits<Real>::infinity();
  update.decay = 0;
  if (self.parameters().has_privacy_noise) return whole;  // a pair would hold only noise
  Vector<Real> direction = lbfgs(self, from, whole, o.clips() ? &cut : nullptr, o.history);
  bound_if_noisy(self, direction, whole);
  return direction;
}

template <class Real>
Vector<Real> step_of(Context<Real>& self, const OptimizerSettings& o, StateNames& names,
                     Real step_size, const Vector<Real>& from, const Vector<Real>& g,
                     const Vector<Real>* shift = nullptr, Real share = 0) {
  const OptimizerEntry& entry = *find_optimizer(o.kind);
  Vector<Real> to(self.pool(), from.size());
  VectorUpdate<Real> update{};
  set_numbers(update, o, states_after(self, entry, 1, update.states, names));
  update.factors.step_size = step_size;
  update.from = from.data();
  update.gradient = g.data();
  update.shift = shift ? shift->data() : nullptr;
  update.share = share;
  update.scale = static_cast<Real>(clipping(self, g, o.clip_norm));
  Vector<Real> direction;
  if (entry.quasi_newton) {
    direction = quasi_newton(self, from, g, update);
    update.gradient = direction.data();
  }
  update.to = to.data();
  update.size = static_cast<std::size_t>(from.size());
  if constexpr (sizeof(Real) == sizeof(float))
    entry.update_float(update);
  else
    entry.update_double(update);
  return to;
}

}  // namespace

template <class Real>
Vector<Real> descend(Context<Real>& self, const Vector<Real>& from, const Vector<Real>& g,
                     const Vector<Real>* shift, Real share) {
  return step_of(self, self.parameters().optimizer, kInner, self.step_size(), from, g, shift,
                 share);
}

double outer_step_size(const OuterSettings& outer) {
  return outer.step_size > 0 ? outer.step_size : find_optimizer(outer.kind)->linear ? 0.7 : 0.01;
}

template <class Real>
void outer_step(Context<Real>& self, Vector<Real>& x, Vector<Real>&& reached) {
  if (self.parameters().outer.kind == "none") return x.swap(reached);
  const OptimizerSettings o = outer_rule(self.parameters().outer);
  const double eta = outer_step_size(self.parameters().outer);
  x = step_of(self, o, kOuter, static_cast<Real>(eta), x, self.evaluate(x - reached));
}

template <class Real>
starling_local_steps updates(Context<Real>& self, int count, const Vector<Real>* shift,
                             Real share) {
  const OptimizerSettings& o = self.parameters().optimizer;
  const OptimizerEntry& entry = *find_optimizer(o.kind);
  if (entry.quasi_newton)
    throw SettingsError("shared.optimizer.kind = \"" + o.kind +
                        "\" cannot run if the objective takes the local steps itself; use another "
                        "optimizer");
  Real* states[3]{};
  const double after = states_after(self, entry, count, states);
  starling_local_steps steps{};
  steps.steps = static_cast<std::uint64_t>(count);
  steps.step_size = static_cast<double>(self.step_size());
  steps.shift = shift ? shift->data() : nullptr;
  steps.share = share;
  steps.optimizer = {o.kind.c_str(), o.momentum,     o.beta_1,    o.beta_2,
                     o.epsilon,      o.weight_decay, o.clip_norm, o.clip_value};
  std::copy(states, states + 3, steps.states);
  steps.updates = after > 0 ? static_cast<std::uint64_t>(after) - steps.steps : 0;
  return steps;
}

template void outer_step(Context<float>&, Vector<float>&, Vector<float>&&);
template void outer_step(Context<double>&, Vector<double>&, Vector<double>&&);
template starling_local_steps updates(Context<float>&, int, const Vector<float>*, float);
template starling_local_steps updates(Context<double>&, int, const Vector<double>*, double);
template Vector<float> descend(Context<float>&, const Vector<float>&, const Vector<float>&,
                               const Vector<float>*, float);
template Vector<double> descend(Context<double>&, const Vector<double>&, const Vector<double>&,
                                const Vector<double>*, double);

}  // namespace starling::optimizers
