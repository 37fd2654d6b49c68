// Tables of records: what may enter one, and how two of them meet.
#include <gtest/gtest.h>
#include <malloc.h>

#include <cstring>

#include "node/contacts/table_exchange.h"
#include "node/simulation/contact_run.h"
#include "node/transport/zmq_transport.h"
#include "tests/sweeps.h"
#include "tools/sim/contacts.h"

namespace starling::tests::contacts_test {
namespace {

Table::Rules rules_of(NodeId self, Index size = 2, std::uint64_t run = 7) {
  const KeyBook keys = simulated_keys(self, 3);
  return {{0, 1, 2},
          run,
          {.parameters = size, .has_hessian = false},
          keys.own.secret_key,
          [keys](NodeId node, const std::string& key) {
            return keys.nodes[node].public_keys[0] == key;
          }};
}

// Publishes a record whose numbers are all equal, and returns its entry.
std::string publish(Table& table, NodeId node, double number) {
  const std::vector<double> numbers(table.rules().shape.bytes() / sizeof(double), number);
  table.publish(record_slot(node),
                {reinterpret_cast<const char*>(numbers.data()), table.rules().shape.bytes()});
  return table.at(record_slot(node))->bytes;
}

std::string entry_of(Table::Rules rules, NodeId node, double number = 1) {
  Table table(std::move(rules));
  return publish(table, node, number);
}

TEST(RecordTable, KeepsNoForgedOversizedOrForeignRecord) {
  Table table(rules_of(0));
  const std::uint64_t empty = table.digest();
  const std::string good = entry_of(rules_of(1), 1);
  Table::Rules larger = rules_of(1), plain = rules_of(1);
  larger.members.push_back(3);
  plain.secret_key.clear();
  const std::pair<std::string, const char*> cases[] = {
      {entry_of(rules_of(2), 1), "is not signed by node 1"},
      {entry_of(plain, 1), "is not signed by node 1"},
      {entry_of(rules_of(1, 1000), 1), "has a wrong size"},
      {entry_of(rules_of(1, 2, 8), 1), "belongs to a run with other settings or columns"},
      {entry_of(larger, 3), "belongs to no node of this run"},
      {entry_of(rules_of(1), 1, NAN), "has impossible numbers"},
      {entry_of(rules_of(1), 1, -1), "has impossible numbers"}};
  for (const auto& [entry, why] : cases) EXPECT_EQ(table.offer(entry), why);
  const std::size_t signed_bytes = entry_of(plain, 1).size();
  for (std::size_t at = 0; at < good.size(); ++at) {
    std::string changed = good;
    changed[at] ^= 1;
    EXPECT_TRUE(at >= signed_bytes || !table.offer(changed).empty()) << at;
    EXPECT_NE(table.offer(good.substr(0, at)), "") << at;
  }
  EXPECT_EQ(table.digest(), empty);
  EXPECT_EQ(table.offer(good), "");
  EXPECT_NE(table.digest(), empty);
}

TEST(RecordTable, IsTheSameAfterAnyOrderOfEntries) {
  Table first(rules_of(1)), without_disk(rules_of(1));
  std::vector entries{publish(first, 1, 1), publish(first, 1, 2), publish(without_disk, 1, 3),
                      publish(without_disk, 1, 4), entry_of(rules_of(2), 2)};
  std::set<std::uint64_t> digests;
  std::ranges::sort(entries);
  do {
    Table table(rules_of(0));
    for (const std::string& entry : entries) table.offer(entry);
    digests.insert(table.digest());
  } while (std::ranges::next_permutation(entries).found);
  EXPECT_EQ(digests.size(), 1u);
}

// A real node at one end of TCP.
struct Host {
  Host(NodeId id, Table::Rules rules, const std::string& other = "")
      : table(std::move(rules)),
        options{id,
                {1 - id},
                {},
                {},
                "",
                [other] {
                  return std::vector{other, other};
                },
                [this](const std::string& text) { warnings.push_back(text); }},
        transport(other.empty() ? "tcp://127.0.0.1:*" : ""),
        exchange(options, table, transport) {}
  Table table;
  std::vector<std::string> warnings;
  TableExchange::Options options;
  ZmqTransport transport;
  TableExchange exchange;
};

bool meet_until(Host& a, Host& b, const std::function<bool()>& is_over) {
  const Instant end = a.transport.now() + std::chrono::minutes(2);
  while (!is_over() && a.transport.now() < end)
    for (Host* host : {&a, &b}) host->exchange.poll(std::chrono::microseconds(100));
  return is_over();
}

TEST(Contacts, RefuseANeighborThatSendsABadRecord) {
  const std::pair<Table::Rules, const char*> cases[] = {
      {rules_of(2), "node 1 is refused: it has sent a record that is not signed by node 1"},
      {rules_of(1, 1000), "node 1 is refused: it offers a record of a wrong size"},
      {rules_of(1, 2, 8), "node 1 is refused: it has sent a record that belongs to a run with"}};
  for (const auto& [rules, warning] : cases) {
    Host honest(0, rules_of(0)), other(1, rules, honest.transport.bound_endpoint());
    publish(other.table, 1, 1);
    ASSERT_TRUE(meet_until(honest, other, [&] { return !honest.warnings.empty(); }));
    EXPECT_TRUE(honest.warnings[0].starts_with(warning)) << honest.warnings[0];
    EXPECT_EQ(honest.table.digest(), Table(rules_of(0)).digest());
  }
}

TEST(Contacts, LeaveTheMemoryLevel) {
  constexpr int kWarm = 200;
  constexpr std::size_t kSlack = 64 << 10;
  Host staying(0, rules_of(0, 500));
  Table traveller(rules_of(1, 500));
  std::size_t warm = 0;
  for (int meeting = 1; meeting <= (full_sweeps() ? 10'000 : 3 * kWarm); ++meeting) {
    Host visitor(1, rules_of(1, 500), staying.transport.bound_endpoint());
    visitor.table.offer(publish(traveller, 1, meeting));
    publish(staying.table, 0, meeting);
    ASSERT_TRUE(meet_until(staying, visitor,
                           [&] { return staying.table.digest() == visitor.table.digest(); }));
    if (meeting == kWarm) warm = mallinfo2().uordblks;
  }
  EXPECT_LE(mallinfo2().uordblks, warm + kSlack);
}

// No meeting is long enough for a record of 800 kB.
TEST(Contacts, BringALongRecordInSeveralMeetings) {
  const Config config =
      load_config("", {"shared.synchrony.mode=contacts", "shared.topology.nodes=2",
                       "shared.objective.kind=vectors", "shared.objective.random=50000"});
  OwnLosses losses;
  for (const NodeId id : {0, 1}) losses.push_back(std::make_unique<OwnLoss>(config, id));
  ContactPlan plan;
  plan.link.bandwidth = 1e5;
  plan.meetings = {{27, 30, 0, 1}};
  const ContactOutcome outcome = simulate_contacts(losses, plan);
  std::vector<double> mean = losses[0]->local().objective->optimum();
  for (const ContactOutcome::Node& node : outcome.nodes) {
    ASSERT_EQ(node.result->status, RunStatus::converged);
    EXPECT_LT(largest_entry(node.sum->model().x - Eigen::Map<Column>(mean.data(), 50'000)), 1e-15);
  }
  EXPECT_GE(outcome.meetings, 3u);
}

TEST(Contacts, EndAtTheOptimumDespiteFaults) {
  const SoakData data;
  for (std::uint64_t seed = 1; seed <= (full_sweeps() ? 3000 : 60); ++seed)
    EXPECT_EQ(judge_contacts(seed, data), std::vector<std::string>()) << "seed " << seed;
}

}  // namespace
}  // namespace starling::tests::contacts_test
