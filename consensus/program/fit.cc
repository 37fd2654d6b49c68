#include "consensus/program/fit.h"

#include <algorithm>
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

Fit Fit::heir(std::span<const std::string_view> prefixes) const {
  Fit next;
  for (const auto& [name, values] : kept_)
    if (std::ranges::any_of(prefixes, [&](auto prefix) { return name.starts_with(prefix); }))
      if (const std::span<const double> all = values(); !all.empty())
        next.restored_[name] = Eigen::Map<const Eigen::VectorXd>(all.data(), std::ssize(all));
  return next;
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
