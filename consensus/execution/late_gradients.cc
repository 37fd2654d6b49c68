#include "consensus/execution/late_gradients.h"

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace starling::execution {

template <class Real>
void LateGradients<Real>::add(GradientOperation<Real>& finished, std::uint64_t step) {
  std::swap(before_, last_);
  last_.at.swap(finished.at);
  last_.gradient.swap(finished.result);
  last_.value = finished.value;
  last_.step = step;
}

template <class Real>
std::uint64_t LateGradients<Real>::answer(GradientOperation<Real>& request,
                                          std::uint64_t step) const {
  const Vector<Real>& x = request.at;
  request.value = last_.value;
  request.result = last_.gradient;
  request.late = !taken_at(x);
  if (!request.late) return 0;
  if (correct_ && before_.gradient.size() > 0)
    request.result += share_of_secant(x) * (last_.gradient - before_.gradient);
  return step - last_.step;
}

// c. All sums are in double.
template <class Real>
Real LateGradients<Real>::share_of_secant(const Vector<Real>& x) const {
  double along = 0, length = 0;
  for (Eigen::Index k = 0; k < x.size(); ++k) {
    const double a = last_.at[k], way = a - before_.at[k];
    along += way * (x[k] - a);
    length += way * way;
  }
  return length > 0 ? static_cast<Real>(std::clamp(along / length, 0.0, 2.0)) : Real(0);
}

template class LateGradients<float>;
template class LateGradients<double>;

template <class Real>
void LateReplay<Real>::finish_job() {
  if (!std::exchange(job_runs_, false))
    throw ReplayError("the events end a gradient that has not begun");
  compute_(job_);
  last_.add(job_, job_step_);
}

template <class Real>
void LateReplay<Real>::answer(GradientOperation<Real>& request, std::uint64_t step) {
  const unsigned decision = events_.next(Event::gradient);
  if (decision & LateDecision::kFinishedBefore) finish_job();
  if (decision & LateDecision::kBegan) {
    copy_request(request, job_);
    job_step_ = step;
    job_runs_ = true;
  }
  if (decision & LateDecision::kFinished) finish_job();
  if (last_.empty())
    throw ReplayError("the events use a gradient before the first one is finished");
  last_.answer(request, step);
}

template class LateReplay<float>;
template class LateReplay<double>;

}  // namespace starling::execution
