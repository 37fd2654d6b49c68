#include "consensus/descent/side_by_side.h"

#include <ranges>

#include "consensus/descent/exact_sum.h"

namespace starling::descent {

namespace {

Program to_its_end(Task<bool> job) { co_await job; }

}  // namespace

template <class Real>
SideBySide<Real>::Lane::Lane(Context<Real>& self, const RunParameters& parameters,
                             std::vector<double> its_weights)
    : weights(std::move(its_weights)),
      rows(self.data()),
      limits(self.cell_limits()),
      context(parameters, self.dimension(), self.dimension(), self.pool(), *this) {
  rows.weight = weights.data();
  context.set_rank(self.rank());
  context.waiting_sum = &sum;
  if (self.masks()) context.set_masks(this);
}

template <class Real>
Context<Real>& SideBySide<Real>::add_lane(const RunParameters& parameters,
                                          std::vector<double> weights) {
  return lanes_.emplace_back(self_, parameters, std::move(weights)).context;
}

// Unlike a pass over a working set.
template <class Real>
bool SideBySide<Real>::wants_all_columns(const Lane& lane) const {
  const std::size_t count = lane.pass->columns.size();
  return count == 0 || std::cmp_equal(count, lane.context.fit().used_columns.size());
}

// A pass over all columns costs the most, so it waits until no lane can do anything else.
template <class Real>
Task<bool> SideBySide<Real>::run(std::function<Task<bool>(std::size_t)> job) {
  std::vector<Program> programs;
  for (std::size_t k = 0; k < lanes_.size(); ++k)
    lanes_[k].context.ready().push_back(programs.emplace_back(to_its_end(job(k))).handle());
  for (;;) {
    std::vector<Lane*> short_passes, long_passes, sums;
    for (std::size_t k = 0; k < lanes_.size(); ++k) {
      Lane& lane = lanes_[k];
      for (auto& ready = lane.context.ready(); !ready.empty();) {
        const std::coroutine_handle<> next = ready.front();
        ready.pop_front();
        next.resume();
      }
      programs[k].rethrow();
      if (lane.pass) (wants_all_columns(lane) ? long_passes : short_passes).push_back(&lane);
      if (lane.sum.waiter) sums.push_back(&lane);
    }
    if (short_passes.empty() && long_passes.empty() && sums.empty()) co_return true;
    auto serving = !short_passes.empty() ? pass_for(short_passes)
                   : !sums.empty()       ? sum_for(sums)
                                         : pass_for(long_passes);
    co_await serving;
  }
}

template <class Real>
Task<bool> SideBySide<Real>::pass_for(std::vector<Lane*> lanes) {
  std::vector<SharedPasses::Request> requests;
  requests.reserve(lanes.size());
  for (const Lane* const lane : lanes)
    requests.push_back({lane->weights.data(), lane->context.parameters().fit.l2,
                        lane->pass->derivatives.value(), lane->pass->columns});
  auto passing = self_.compute([&](Objective&) { passes_.serve(requests); });
  co_await passing;
  for (Lane* const lane : lanes) lane->context.finish(*std::exchange(lane->pass, nullptr));
  co_return true;
}

// Each lane spoils its words with other numbers of the same stream, so no two of them cancel.
template <class Real>
Task<bool> SideBySide<Real>::sum_for(std::vector<Lane*> lanes) {
  std::vector<std::uint64_t> words, noise;
  for (const Lane* const lane : lanes) words.append_range(lane->sum.words);
  for (std::size_t end = 0; Lane* const lane : lanes) {
    end += lane->sum.words.size();
    if (lane->num_spoiled == 0) continue;
    if (noise.empty()) {
      noise.resize(words.size());
      self_.masks()->spoil(self_.sums_begun(), noise);
    }
    for (std::size_t k = end - std::exchange(lane->num_spoiled, 0); k < end; ++k)
      words[k] += noise[k];
  }
  auto adding = sum_words(self_, std::move(words));
  words = co_await adding;
  for (const std::uint64_t* next = words.data(); Lane* const lane : lanes) {
    next = std::ranges::copy_n(next, std::ssize(lane->sum.words), lane->sum.words.begin()).in;
    lane->context.ready().push_back(std::exchange(lane->sum.waiter, nullptr));
  }
  co_return true;
}

template class SideBySide<float>;
template class SideBySide<double>;

}  // namespace starling::descent
