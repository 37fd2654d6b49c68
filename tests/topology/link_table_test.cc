// The table of links: its forms, its errors, and the regions in it.
#include "topology/link_table.h"

#include <gtest/gtest.h>

#include "topology/random.h"

namespace starling::tests::link_table_test {
namespace {

const std::string kHead = "from,to,delay_ms,mbit_per_s\n";
const std::string kTable = "# starling links 1\n" + kHead +
                           "0,1,20.5,94.1\n1,0,20.5,12.5\n0,2,none,none\n2,0,none,none\n"
                           "1,2,0.125,9410\n2,1,0.125,9410\n";

std::string replaced(std::string text, const std::string& from, const std::string& to) {
  for (std::size_t at = 0; (at = text.find(from, at)) != std::string::npos; at += to.size())
    text.replace(at, from.size(), to);
  return text;
}

TEST(LinkTable, HasTheValuesOfItsText) {
  const Links links = read_link_table(kTable);
  EXPECT_EQ(links.nodes, 3u);
  EXPECT_DOUBLE_EQ(links.latency_of(0, 1), 0.0205);
  EXPECT_DOUBLE_EQ(links.bandwidth_of(0, 1), 94.1e6 / 8);
  EXPECT_DOUBLE_EQ(links.bandwidth_of(1, 0), 12.5e6 / 8);
  EXPECT_EQ(usable_links(links).edge_list(), (std::vector<Edge>{{0, 1}, {1, 2}}));
  EXPECT_EQ(write_link_table(links), kTable);
}

TEST(LinkTable, OpensAsASpreadsheetSavesIt) {
  std::string wide = "\xFF\xFE";
  for (const char c : replaced(kTable, ",", "\t")) wide += {c, '\0'};
  const std::string quoted = "\"" + replaced(replaced(kTable, ",", "\",\""), "\n", "\"\n\"") + "\"";
  for (const std::string& text : {
           "\xEF\xBB\xBF" + replaced(kTable, "\n", "\r\n"),
           "sep=;\n" + replaced(replaced(kTable, ",", ";"), ".", ","),
           replaced(kTable, "\n", ",,\n") + ",,,,,\n",
           replaced(kTable, "\n", "\r"),
           wide,
           quoted,
           replaced(quoted, ".", ","),
           "Our links,,,\n\n" + kTable,
           std::string(",Mbit_per_s,To,note,From,Delay_ms\n0,9.41E+03,2,\"a, b\",1,0.125\n"
                       "1,12.5,0,,1,20.5\n2,94.1,1.0,,0,20.5\n3,None,2,,0,None\n"),
       })
    EXPECT_EQ(write_link_table(read_link_table(text)), kTable) << text;
}

TEST(LinkTable, NamesTheWrongCell) {
  const std::pair<std::string, std::string> cases[] = {
      {kHead + "0,1,12. Mai,5", "cell C2 (delay_ms) is '12. Mai'"},
      {kHead + "\n0,1,5", "cell D3 (mbit_per_s) is empty"},
      {kHead + "0,1,-1,5", "cell C2"},
      {kHead + "0,1,nan,5", "cell C2"},
      {kHead + "0,1,1,0", "cell D2"},
      {kHead + "0,1,1,\"1,000\"", "cell D2 (mbit_per_s) is '1,000'"},
      {replaced(kHead + "0,1,1,1.000", ",", ";"), "cell D2"},
      {kHead + "0,1,20,5,94,1", "cell E2"},
      {kHead + "0,1.5,1,1", "cell B2 (to)"},
      {kHead + "256,1,1,1", "cell A2 (from)"},
      {kHead + "0,1,1,1\n0,1,2,2", "cell A3: row 2 is also from 0 to 1"},
      {kHead + "0,1,1,1\n0,12,2,2",
       "0 and 2 have no row; each pair from node 0 to node 12 (cell B3)"},
      {kHead + "0,1,\"1,1", "row 2: a quote"},
      {"from,to,delay,mbit_per_s\n0,1,1,1", "row 1 names no column 'delay_ms'"},
      {replaced(kTable, "links 1", "links 2"), "format '2'"},
      {kHead, "no links"},
      {"", "names no column 'from'"}};
  for (const auto& [text, message] : cases) {
    std::string complaint;
    try {
      read_link_table(text);
    } catch (const GraphError& error) {
      complaint = error.what();
    }
    EXPECT_NE(complaint.find(message), std::string::npos) << text << "\n" << complaint;
  }
}

TEST(Regions, AreFoundInNoisyDelays) {
  for (NodeId count = 1; count <= 5; ++count) {
    constexpr NodeId kNodes = 11;
    RandomStream draw(count, Purpose::test);
    Links links{kNodes, {}, {1e6}};
    std::vector<std::vector<NodeId>> expected(count);
    for (NodeId i = 0; i < kNodes; ++i) {
      expected[i % count].push_back(i);
      for (NodeId j = 0; j < kNodes; ++j)
        links.latency_s.push_back(i % count == j % count ? 8e-4 * draw.uniform()
                                                         : 0.01 + 0.1 * draw.uniform());
    }
    EXPECT_EQ(regions_of(links), expected);
  }
}

}  // namespace
}  // namespace starling::tests::link_table_test
