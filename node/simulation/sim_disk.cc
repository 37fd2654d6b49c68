#include "node/simulation/sim_disk.h"

#include <algorithm>
#include <utility>

namespace starling::simulation {

namespace {

std::string file_of(const Snapshot& snapshot, std::uint64_t digest) {
  const auto [metadata, tensors] = content_of(snapshot, 0, digest, Precision::float32);
  std::string file = safetensors_header(metadata, tensors);
  const std::uint64_t length = file.size();
  file.insert(0, reinterpret_cast<const char*>(&length), sizeof length);
  for (const TensorView& tensor : tensors)
    file.append(reinterpret_cast<const char*>(tensor.bytes.data()), tensor.bytes.size());
  return file;
}

}  // namespace

void SimDisk::node_starts(RandomStream draw, const SimDisk& other, std::vector<NodeId> book) {
  book_ = std::move(book);
  if (next_) content_ = *std::exchange(next_, std::nullopt);
  if (std::exchange(spoiled_, false) && !content_.files.empty()) spoil(draw, other);
  std::vector<HeldSnapshot> found;
  for (const auto& [step, file] : content_.files)
    found.push_back({step, file.book == book_ ? file.view : kModelOnly});
  set_agreement(found.empty() ? "" : content_.agreement);
  holds(std::move(found));
}

std::vector<NodeId> SimDisk::earlier_book() const {
  if (content_.files.empty() || content_.files.rbegin()->second.book == book_) return {};
  return content_.files.rbegin()->second.book;
}

void SimDisk::store(const Snapshot& snapshot, std::uint64_t view) {
  if (full_) throw RunError("cannot write a checkpoint: no space left on the simulated device");
  content_.files[snapshot.step] = {snapshot, view, book_};
  content_.agreement = agreement();
}

std::string SimDisk::set_aside(std::uint64_t step) {
  remove(step);
  kept_aside_.insert(step);
  return "the checkpoint of step " + std::to_string(step);
}

void SimDisk::spoil(RandomStream draw, const SimDisk& other) {
  constexpr std::uint64_t kThisNode = 1, kOtherNode = 2;  // digests
  const std::uint64_t step = content_.files.rbegin()->first;
  Snapshot& newest = content_.files.at(step).snapshot;
  std::string file = file_of(newest, kThisNode);
  const std::string older = file_of(content_.files.begin()->second.snapshot, kThisNode);
  const std::size_t cut = draw.below(std::min(file.size(), older.size()));
  switch (draw.below(other.content_.files.empty() ? 3 : 4)) {
    case 0:
      file.resize(cut);
      break;
    case 1:
      file.replace(cut, file.npos, older, cut);
      break;
    case 2:
      file = older;
      break;
    default:
      file = file_of(other.content_.files.rbegin()->second.snapshot, kOtherNode);
  }
  try {
    std::uint64_t view = 0;
    newest = snapshot_in(parse_safetensors(std::as_bytes(std::span(file))), step, kThisNode, view);
  } catch (const RunError&) {
    remove(step);
  }
}

}  // namespace starling::simulation
