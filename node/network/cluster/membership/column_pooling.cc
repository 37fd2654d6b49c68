#include "node/network/cluster/membership/column_pooling.h"

#include <xxhash.h>

#include <deque>

#include "node/network/cluster/model_transfer.h"
#include "node/network/cluster/network/network.h"
#include "node/network/cluster/rare_branch.h"
#include "node/network/cluster/timings.h"

namespace starling::cluster {

namespace {

constexpr const char* kWrongColumns = "its sums of the columns are unreadable";

// By rank, in a search from rank 0, which is its own parent. The children of a node share its line.
// So long blocks take a depth-first tree, which has few branches, and short ones a flat tree.
std::vector<NodeId> parents_in(const Graph& graph, std::size_t words) {
  constexpr std::size_t kWordsPerHop = 1
                                       << 14;  // on a thin line, they take as long as a round trip
  const bool goes_deep = words > kWordsPerHop * graph.nodes();
  std::vector<NodeId> parent(graph.nodes(), graph.nodes());
  for (std::deque<Arc> open{{0, 0}}; !open.empty();) {
    const auto [from, node] = goes_deep ? open.back() : open.front();
    goes_deep ? open.pop_back() : open.pop_front();
    if (parent[node] < graph.nodes()) continue;
    parent[node] = from;
    for (const NodeId j : graph.neighbors(node))
      if (parent[j] == graph.nodes()) open.push_back({node, j});
  }
  return parent;
}

// Of the words that cover this node and all below it.
std::uint64_t name_of_subtree(const Round& round, const View& view, NodeId node) {
  const std::uint64_t parts[] = {round.id(), round.adds_sums(), view.id, node};
  return XXH3_64bits(parts, sizeof parts);
}

}  // namespace

template <class Work>
auto ColumnPooling::unlocked(Lock& lock, Work work) {
  member_.network.flush();  // so that the neighbors compute meanwhile, and not afterwards
  member_.network.heartbeats.set_busy(true);
  auto result = [&] {
    const Unlocked others_may_poll(member_.driver, lock);  // a pass over many rows takes a while
    return work();
  }();
  member_.network.heartbeats.set_busy(false);
  return result;
}

void ColumnPooling::offer_totals() {
  if (!rows_) return;
  ColumnTransfer& transfer = member_.network.columns;
  std::set<Name> names;
  for (const NamedWords& totals : rows_->totals()) {
    transfer.offer(totals.name, totals.words, totals.words->size());
    names.insert(totals.name);
  }
  if (lacked_) names.insert(*lacked_);
  const Round* const round = rows_->round();
  if (!round) ascent_.reset();
  if (round) names.insert({round->totals_name(), round->exponents().name});
  if (round && round->adds_sums())
    transfer.offer(round->exponents().name, round->exponents().words,
                   round->exponents().words->size());
  if (ascent_) {
    names.insert(ascent_->name);
    for (const auto& [child, name] : ascent_->children) names.insert(name);
  }
  transfer.keep_only(names);
}

// Returns whether the rows have taken them.
bool ColumnPooling::take_totals(Name name, std::uint64_t most_words) {
  Fetch& fetch = member_.network.columns.fetch(name, most_words);
  if (!fetch.complete()) return false;
  const bool is_taken = rows_->take({name, std::move(fetch.words)});
  if (!is_taken) member_.network.expel(fetch.donor.value(), kWrongColumns);
  member_.network.columns.forget(name);
  offer_totals();
  return is_taken;
}

// A donor of another partition may have other totals. Its guest must not wait for ever.
bool ColumnPooling::fetch_totals() {
  if (!rows_) return false;
  const Statement& of_run = member_.state.statement(member_.num_ids);
  const auto lacked = rows_->lacks(of_run.complete() ? of_run.text() : "");
  lacked_ = lacked ? std::optional(lacked->name) : std::nullopt;
  offer_totals();
  if (!lacked || take_totals(lacked->name, lacked->most_words)) return false;
  if (ModelFetch::donors(member_.network).empty()) {
    guest_since_.reset();
    return false;
  }
  if (!guest_since_) guest_since_ = member_.now();
  const Instant heard_at = member_.network.columns.fetch(lacked->name, lacked->most_words).heard_at;
  return member_.now() - std::max(heard_at, *guest_since_) < timings.guest_is_gone;
}

bool ColumnPooling::take_exponents(Lock& lock, Round& round) {
  ColumnTransfer& transfer = member_.network.columns;
  Fetch& fetch = transfer.fetch(round.exponents().name, round.most_words());
  if (!fetch.complete()) return false;
  Words words = fetch.words;  // neighbors are still fetching them
  const NodeId donor = fetch.donor.value();
  const bool is_taken = unlocked(lock, [&] { return round.take_exponents(std::move(words)); });
  if (!is_taken) member_.network.expel(donor, kWrongColumns);
  transfer.forget(round.exponents().name);
  offer_totals();
  return is_taken;
}

void ColumnPooling::begin_ascent(Lock& lock, Round& round, const View& view) {
  ascent_.reset();
  offer_totals();
  const NodeId self = view.rank(member_.self);
  Ascent ascent{name_of_subtree(round, view, member_.self),
                std::make_shared<Words>(unlocked(lock, [&] { return round.contribution(); })),
                {},
                self == 0,
                round.adds_sums()};
  const std::vector<NodeId> parents = parents_in(view.graph, ascent.words->size());
  for (const NodeId rank : view.graph.neighbors(self))
    if (parents[rank] == self)
      ascent.children[view.members[rank]] = name_of_subtree(round, view, view.members[rank]);
  ascent_ = std::move(ascent);
}

// Returns the number of words that cover the whole subtree.
std::uint64_t ColumnPooling::add_children(const Round& round) {
  Words& words = *ascent_->words;
  std::uint64_t ready = words.size();
  for (const auto& [child, name] : ascent_->children) {
    Fetch& fetch = member_.network.columns.fetch(name, words.size(), child);
    if (fetch.total > 0 && fetch.total != words.size()) {
      member_.network.expel(child, kWrongColumns);
      return 0;
    }
    round.combine(fetch.words, words.data() + (fetch.received - fetch.words.size()));
    fetch.words.clear();
    ready = std::min(ready, fetch.received);
  }
  return ready;
}

bool ColumnPooling::advance(Lock& lock, const View& view) {
  for (Round* round = nullptr; rows_ && (round = rows_->round());) {
    const Name totals = round->totals_name();
    if (take_totals(totals, round->most_words())) return true;
    if (!round->adds_sums()) take_exponents(lock, *round);
    if (!ascent_ || ascent_->name != name_of_subtree(*round, view, member_.self)) {
      rare<"the view changes while the members add up their columns">(
          ascent_ && ascent_->adds_sums == round->adds_sums());
      begin_ascent(lock, *round, view);
    }
    const std::uint64_t ready = add_children(*round);
    if (!ascent_->is_root) member_.network.columns.offer(ascent_->name, ascent_->words, ready);
    if (!ascent_->is_root || ready < ascent_->words->size()) return false;

    Words all = std::move(*ascent_->words);
    ascent_.reset();
    const bool ends = round->adds_sums();
    unlocked(lock, [&] {
      Words conclusion = round->conclusion(std::move(all), view.members);
      return ends ? rows_->take({totals, std::move(conclusion)})
                  : round->take_exponents(std::move(conclusion));
    });
    member_.network.columns.forget(ends ? totals : round->exponents().name);
    offer_totals();
    if (ends) return true;
  }
  return false;
}

}  // namespace starling::cluster
