#include "consensus/program/fit.h"

#include <cstring>

namespace starling::program {

namespace {
constexpr std::string_view kFitPrefix = "fit.";
}  // namespace

void Fit::keep(const std::string& name, Eigen::VectorXd& values) {
  kept_[name] = [&values] {
    return std::span(values.data(), static_cast<std::size_t>(values.size()));
  };
  if (auto saved = restored_.extract(name)) values = std::move(saved.mapped());
}

void Fit::keep(const std::string& name, double& number) {
  kept_[name] = [&number] { return std::span(&number, 1); };
  if (auto saved = restored_.extract(name)) number = saved.mapped()[0];
}

void Fit::save(Snapshot& snapshot) const {
  for (const auto& [name, values] : kept_)
    if (const auto bytes = std::as_bytes(values()); !bytes.empty())
      snapshot.states.push_back({std::string(kFitPrefix) + name, {bytes.begin(), bytes.end()}});
}

bool Fit::restore(const Snapshot::State& state) {
  const std::size_t size = state.values.size() / sizeof(double);
  if (!state.name.starts_with(kFitPrefix) || size == 0) return false;
  Eigen::VectorXd& values = restored_[state.name.substr(kFitPrefix.size())];
  values.resize(static_cast<Eigen::Index>(size));
  std::memcpy(values.data(), state.values.data(), size * sizeof(double));
  return true;
}

}  // namespace starling::program
