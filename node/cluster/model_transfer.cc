#include "node/cluster/model_transfer.h"

#include <algorithm>

namespace starling::cluster {

namespace {
constexpr Instant kGuestIsGone = std::chrono::seconds(10);
constexpr Instant kUnusedCopy = std::chrono::minutes(2);  // no guest is that slow
constexpr Instant kRequestAgain = std::chrono::seconds(2);
constexpr Instant kNextDonor = std::chrono::seconds(5);
constexpr Instant kTrainerConnects = std::chrono::seconds(1);
constexpr std::uint64_t kMaxModelBytes = std::uint64_t{1} << 40;
constexpr std::uint64_t kMostReserved = 1 << 28;  // on the word of a donor alone
}  // namespace

void ModelDonor::add_request(const NetworkUpdate::Ask& request, Instant now) {
  if (now - used_at_ > kGuestIsGone) unfinished_.clear();
  // A new copy would make a slow guest begin again, so the others share its copy.
  if (model_.empty() || (request.offset == 0 && unfinished_.empty())) needs_copy_ = true;
  if (request.offset == 0) unfinished_.insert(request.from);
  used_at_ = now;
  requests_.push_back(request);
}

void ModelDonor::drop_unused_copy(Instant now) {
  if (now - used_at_ > kUnusedCopy) model_ = std::vector<std::byte>();
}

void ModelDonor::keep(std::vector<std::byte> model, std::uint64_t step, Instant now) {
  model_ = std::move(model);
  step_ = step;
  used_at_ = now;
  needs_copy_ = false;
}

void ModelDonor::send_parts(Network& network) {
  if (needs_copy_) return;
  for (const auto& request : requests_)
    while (const auto offset = network.next_part(request.from)) {
      if (*offset >= model_.size()) break;
      const auto rest = std::span<const std::byte>(model_).subspan(*offset);
      network.send_part(request.from, {step_, *offset, model_.size(),
                                       rest.first(std::min(network.part_bytes(), rest.size()))});
      if (rest.size() <= network.part_bytes()) unfinished_.erase(request.from);
    }
  requests_.clear();
}

void ModelFetch::begin(NodeId donor, Network& network, Instant now) {
  donor_ = donor;
  asked_.insert(donor);
  model_.clear();
  requested_at_ = begun_at_ = now;
  network.ask(donor, 0);
}

// A program that only receives has no state of an optimizer to give. If others have trained, one of
// them gets the grace to connect.
bool ModelFetch::awaits_trainer(const Network& network, NodeId donor, Instant now) {
  const auto news = network.news();
  if (!news || news->counts_of(donor).made > 0) return false;
  if (!first_poll_at_) first_poll_at_ = now;
  const Instant patience = news->made() > 0 ? network.grace() : Instant(0);
  return now - *first_poll_at_ < std::clamp(patience, kTrainerConnects, kNextDonor);
}

void ModelFetch::poll(Network& network, const std::vector<NodeId>& donors, Instant now) {
  if (complete_ || donors.empty()) return;
  if (!donor_ && awaits_trainer(network, donors[0], now)) return;
  if (!donor_ || std::ranges::count(donors, *donor_) == 0) return begin(donors[0], network, now);
  if (model_.empty() && now - begun_at_ >= kNextDonor)
    for (const NodeId donor : donors)
      if (!asked_.contains(donor)) return begin(donor, network, now);
  if (now - requested_at_ < kRequestAgain) return;
  requested_at_ = now;
  network.ask(*donor_, model_.size());
}

void ModelFetch::receive(const NetworkUpdate::Part& part, Network& network, Instant now) {
  if (model_.empty() && part.offset == 0 && asked_.contains(part.from)) donor_ = part.from;
  if (complete_ || donor_ != part.from || part.total > kMaxModelBytes) return;
  if (part.offset == 0) {
    model_.clear();
    model_.reserve(std::min(part.total, kMostReserved));
    step_ = part.step;
    donor_instance_ = network.instance_of(part.from);
  }
  if (part.offset != model_.size()) return;
  if (part.step != step_ || network.instance_of(part.from) != donor_instance_)
    return begin(part.from, network, now);
  model_.insert(model_.end(), part.bytes.begin(), part.bytes.end());
  requested_at_ = now;
  complete_ = model_.size() == part.total;
  if (!complete_) network.ask(part.from, model_.size());
}

}  // namespace starling::cluster
