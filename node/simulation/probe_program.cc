#include "node/simulation/probe_program.h"

#include <xxhash.h>

#include <cmath>

namespace starling::simulation {

namespace {

constexpr std::uint64_t kMixesPerMean = 7, kMetrics = 3;
constexpr std::size_t kFirstMultiple = 2;
constexpr double kTolerance = 1e-9;

bool is_near(double value, double expected) {
  return std::abs(value - expected) <= kTolerance * (1 + std::abs(expected));
}

}  // namespace

Storage ProbeProgram::start_values() {
  x_.assign(kBlock * cluster_.options.settings.topology.nodes, 0);
  for (std::size_t b = 0; b < x_.size() / kBlock; ++b) x_[b * kBlock] = static_cast<double>(b + 1);
  return copy_of(std::as_bytes(std::span(x_)));
}

void ProbeProgram::advance(ProgramState& program) {
  GradientExecutor& worker = cluster_.driver.gradients();
  GradientExecutor::Duration unused{0};
  if (const auto answer = program.slot.take_answer()) {
    take(*answer, program);
    if (!works_ || !worker.start([] {}, unused)) return;
  } else if (!works_ || !worker.poll()) {
    return;
  }
  works_ = false;
  ++record_.changes;
  x_[cluster_.options.self * kBlock + kCountAt] += 1;
  const double more = draw_.uniform();
  for (std::size_t at = 0; at < x_.size(); ++at)
    if (const std::size_t b = at / kBlock, k = at % kBlock; k >= kFirstMultiple)
      x_[at] += static_cast<double>(b + k) * more;
  ask(Kind::mix, x_, program);
}

void ProbeProgram::take(const Answer& answer, ProgramState& program) {
  const std::uint64_t step = program.model->mixes();
  std::vector<double>& values = asked_ == Kind::mean ? metric_ : x_;
  if (asked_ == Kind::mean) metric_.resize(answer.values.bytes.size() / sizeof(double));
  const bool lacks_giver = asked_ == Kind::mean && asked_metric_ == Metric::broadcast &&
                           cluster_.options.self % 2 == 1 &&
                           answer.refusal.starts_with("all members give the weight 0");
  record_.has_lacked_giver |= lacks_giver;
  if (lacks_giver)
    metric_ = {1, 0};
  else if (answer.refusal.empty())
    copy_bytes(answer.values.bytes, std::as_writable_bytes(std::span(values)));
  else if (record_.wrong.empty())
    record_.wrong = "a call was refused: " + answer.refusal;
  check(step);
  if (asked_ == Kind::mix)
    record_.results.push_back({view_, step, XXH3_64bits(x_.data(), x_.size() * sizeof x_[0])});
  if (asked_ == Kind::finish) {
    program.end.say_goodbye();
  } else if (asked_ == Kind::mix && step % kMixesPerMean == 0) {
    const bool takes_turns = x_.size() / kBlock % 2 == 1;
    ask_for_metric(static_cast<Metric>(takes_turns ? step / kMixesPerMean % kMetrics : 0), program);
  } else if (step >= kMixes) {
    ask(Kind::finish, x_, program);
  } else {
    works_ = true;
  }
}

void ProbeProgram::check(std::uint64_t step) {
  const auto expect = [&](bool holds, const std::string& what) {
    if (!holds && record_.wrong.empty())
      record_.wrong = what + " is wrong after " + std::to_string(step) + " mixes";
  };
  if (asked_ == Kind::mean) return expect(is_right_metric(), "a mean, a gather or a broadcast");
  if (!is_linear_) return;
  for (std::size_t b = 0; b < x_.size() / kBlock; ++b) {
    const double* const block = &x_[b * kBlock];
    const double u = block[kFirstMultiple] / static_cast<double>(b + kFirstMultiple);
    bool holds = is_near(block[0], static_cast<double>(b + 1));
    for (std::size_t k = kFirstMultiple; k < kBlock; ++k)
      holds &= is_near(block[k], static_cast<double>(b + k) * u);
    expect(holds, "block " + std::to_string(b));
  }
}

// Each member has given two numbers with the sum 1. In a gather, the first one is its id plus 1.
bool ProbeProgram::is_right_metric() const {
  if (asked_metric_ != Metric::gather)
    return metric_.size() == 2 && is_near(metric_[0] + metric_[1], 1);
  double latest = 0;
  for (std::size_t at = 0; at + 1 < metric_.size(); at += 2) {
    if (metric_[at] == 0 && metric_[at + 1] == 0) continue;  // that member was in another call
    if (metric_[at] <= latest || metric_[at] + metric_[at + 1] != 1) return false;
    latest = metric_[at];
  }
  return latest > 0 && metric_.size() % 2 == 0;
}

// In a broadcast, the nodes with an odd id only receive.
void ProbeProgram::ask_for_metric(Metric metric, ProgramState& program) {
  const NodeId self = cluster_.options.self;
  const bool gathers = metric == Metric::gather, receives = metric == Metric::broadcast && self % 2;
  const double value = gathers ? self + 1 : draw_.uniform();
  metric_ = {value, (receives ? 2 : 1) - value};
  const auto bytes = std::as_bytes(std::span(metric_));
  Collective what{Kind::mean, static_cast<std::uint32_t>(metric),
                  gathers ? Collective::kGathers : 0, bytes.size(), ValueType::bytes};
  if (metric == Metric::mean) what = {Kind::mean, 0, 0, metric_.size(), ValueType::float64};
  asked_ = Kind::mean;
  asked_metric_ = metric;
  program.slot.submit({what, bytes, receives ? 0.0 : 1.0});
}

void ProbeProgram::ask(Kind kind, std::vector<double>& values, ProgramState& program) {
  asked_ = kind;
  program.slot.submit(
      {{kind, 0, 0, values.size(), ValueType::float64}, std::as_bytes(std::span(values))});
}

}  // namespace starling::simulation
