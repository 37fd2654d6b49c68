#pragma once

#include <deque>
#include <map>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "consensus/mixing/parcels.h"
#include "consensus/program/context.h"

namespace starling::execution {

// If nodes do not wait for each other, the time decides what they compute. Each node records these
// decisions as events. Lockstep repeats them, and so gets the same bytes.
//
// An event is one byte: its kind plus a value below 64.
enum class Event : unsigned {
  gradient = 0,  // for each request of a gradient: LateDecision
  parcels = 64,  // for each step and neighbor: parcels sent + 2 * parcels taken, without empty ones
  round = 128,   // for each call of Executor::timed(): its result
};

inline void record_event(std::string& events, Event kind, unsigned value) {
  events += static_cast<char>(static_cast<unsigned>(kind) | value);
}

// The events do not belong to this run, or they end too early.
class ReplayError : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// Reads the events of one node, each kind in its own order.
class EventReader {
 public:
  EventReader(NodeId node, std::string events) : node_(node), events_(std::move(events)) {}

  // Errors    ReplayError after the last event of this kind.
  unsigned next(Event kind) {
    for (std::size_t& at = next_[kind]; at < events_.size();) {
      const unsigned event = static_cast<unsigned char>(events_[at++]);
      if (event / 64 * 64 == static_cast<unsigned>(kind)) return event % 64;
    }
    throw ReplayError("the events of node " + std::to_string(node_) + " end before the run does");
  }

 private:
  const NodeId node_;
  const std::string events_;
  std::map<Event, std::size_t> next_;
};

// Passes parcels between all nodes, as their events say.
template <class Real>
class ParcelReplay {
 public:
  explicit ParcelReplay(const Graph& graph) : graph_(graph) {}

  // Sends and takes the parcels of one step of node i. Returns false if a neighbor must send first;
  // then call it again with the same mixes.
  bool exchange(NodeId i, EventReader& events, std::span<MixOperation<Real>* const> mixes) {
    if (!to_take_.contains(i)) give(i, events, mixes);
    for (auto& senders = to_take_[i]; !senders.empty(); senders.pop_front()) {
      auto& link = links_[{senders.front(), i}];
      if (link.empty()) return false;
      for (std::size_t m = 0; m < mixes.size(); ++m)
        add(link.front()[m].data(), values_of(*mixes[m]));
      link.pop_front();
    }
    to_take_.erase(i);
    return true;
  }

  // The sum over all parcels on their way: entry k of the vector that a step mixes as number m.
  double in_transit(std::size_t m, std::size_t k) const {
    double sum = 0;
    for (const auto& [ends, link] : links_)
      for (const Parcel& parcel : link) sum += parcel[m][k];
    return sum;
  }

 private:
  using Parcel = std::vector<std::vector<Real>>;

  static std::span<Real> values_of(MixOperation<Real>& mix) {
    return {mix.y[0].data(), static_cast<std::size_t>(mix.y[0].size())};
  }

  void give(NodeId i, EventReader& events, std::span<MixOperation<Real>* const> mixes) {
    auto& senders = to_take_[i];
    std::vector<NodeId> receivers;
    for (const NodeId j : graph_.neighbors(i)) {
      const unsigned event = events.next(Event::parcels);
      if (event % 2 == 1) receivers.push_back(j);
      senders.insert(senders.end(), std::size_t{event / 2}, j);
    }
    Parcel parcel;
    for (MixOperation<Real>* mix : mixes)
      divide(values_of(*mix), graph_.neighbors(i).size(), receivers.size(),
             parcel.emplace_back(values_of(*mix).size()).data());
    for (const NodeId j : receivers) links_[{i, j}].push_back(parcel);
  }

  const Graph& graph_;
  std::map<std::pair<NodeId, NodeId>, std::deque<Parcel>> links_;  // by sender and receiver
  std::map<NodeId, std::deque<NodeId>> to_take_;  // the senders that each node still needs
};

}  // namespace starling::execution
