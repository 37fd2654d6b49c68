#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <string>
#include <system_error>
#include <tuple>
#include <utility>

#include "topology/files/file_text.h"
#include "topology/files/link_list.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

class MatrixMarketParser {
 public:
  MatrixMarketParser(std::string_view text, NodeId max_nodes)
      : text_(text), max_nodes_(max_nodes) {}

  LinkList parse() {
    banner();
    sizes();
    entries();
    return finish();
  }

 private:
  struct Entry {
    Edge edge;           // u < v
    bool upper = false;  // from row u, column v
    double value = 1;
    std::size_t line = 0;
  };

  [[noreturn]] static void fail(std::size_t line, const std::string& what) {
    refuse_line(line, what);
  }

  // The next line that is neither empty nor a comment; false at the end.
  bool read_line(std::string_view& line) {
    while (!text_.empty()) {
      ++number_;
      line = next_line(text_);
      std::string_view rest = line;
      const std::string_view word = next_word(rest);
      if (!word.empty() && word.front() != '%') return true;
    }
    return false;
  }

  void banner() {
    ++number_;
    std::string_view line = next_line(text_);
    const auto word = [&] { return lower_ascii(next_word(line)); };
    if (word() != "%%matrixmarket") fail(1, "the first word is not %%MatrixMarket");
    const auto expect = [&](const char* what, auto... allowed) {
      const std::string given = word();
      const std::array<std::string, sizeof...(allowed)> names = {allowed...};
      if (std::find(names.begin(), names.end(), given) != names.end()) return given;
      std::string list;
      for (const std::string& name : names) list += " " + name;
      fail(1, std::string(what) + " " + excerpt(given) + "; allowed:" + list);
    };
    expect("object", "matrix");
    expect("format", "coordinate");
    pattern_ = expect("field", "real", "integer", "pattern") == "pattern";
    symmetric_ = expect("symmetry", "general", "symmetric") == "symmetric";
  }

  std::uint64_t whole(std::string_view word, const char* what) const {
    std::uint64_t value = 0;
    const char* last = word.data() + word.size();
    const auto [end, error] = std::from_chars(word.data(), last, value);
    if (error != std::errc{} || end != last)
      fail(number_, excerpt(word) + " is not a " + std::string(what));
    return value;
  }

  void sizes() {
    std::string_view line;
    if (!read_line(line)) fail(number_, "no line 'rows columns entries'");
    const std::uint64_t rows = whole(next_word(line), "number of rows");
    const std::uint64_t columns = whole(next_word(line), "number of columns");
    announced_ = whole(next_word(line), "number of entries");
    if (!next_word(line).empty())
      fail(number_, "more than three words; allowed: rows columns entries");
    if (rows != columns)
      fail(number_, std::to_string(rows) + " rows, " + std::to_string(columns) +
                        " columns; allowed: a square matrix");
    if (rows < 1 || rows > max_nodes_)
      fail(number_,
           "rows = " + std::to_string(rows) + "; allowed: 1.." + std::to_string(max_nodes_));
    nodes_ = static_cast<NodeId>(rows);
  }

  NodeId index(std::string_view word, const char* what) const {
    const std::uint64_t value = whole(word, what);
    if (value < 1 || value > nodes_)
      fail(number_, std::string(what) + " " + std::to_string(value) +
                        " is out of range; allowed: 1.." + std::to_string(nodes_));
    return static_cast<NodeId>(value - 1);
  }

  double value(std::string_view word) const {
    if (!word.empty() && word.front() == '+') word.remove_prefix(1);  // as Fortran writes it
    double result = 0;
    const char* last = word.data() + word.size();
    const auto [end, error] = std::from_chars(word.data(), last, result);
    if (error != std::errc{} || end != last || !std::isfinite(result))
      fail(number_, excerpt(word) + " is not a value; allowed: a finite number");
    return result;
  }

  void entries() {
    std::string_view line;
    std::uint64_t count = 0;
    while (read_line(line)) {
      if (++count > announced_)
        fail(number_, "more entries than the " + std::to_string(announced_) + " announced");
      const NodeId row = index(next_word(line), "row");
      const NodeId column = index(next_word(line), "column");
      const double entry = pattern_ ? 1 : value(next_word(line));
      if (!next_word(line).empty()) fail(number_, "more words than row, column, value");
      if (symmetric_ && row < column)
        fail(number_, "above the diagonal; a symmetric file holds the lower triangle");
      if (row == column)
        diagonal_.push_back({row, entry, number_});
      else
        entries_.push_back(
            {{std::min(row, column), std::max(row, column)}, row < column, entry, number_});
    }
    if (count < announced_)
      fail(number_,
           std::to_string(count) + " entries; " + std::to_string(announced_) + " announced");
  }

  // An edge has two entries in a general file, and one in a symmetric one. More are parallel.
  void pair_up() {
    std::sort(entries_.begin(), entries_.end(), [](const Entry& a, const Entry& b) {
      return std::tuple(a.edge, a.upper, a.line) < std::tuple(b.edge, b.upper, b.line);
    });
    const auto name = [](const Entry& e) {
      return std::to_string(e.edge.u + std::uint64_t{1}) + " " +
             std::to_string(e.edge.v + std::uint64_t{1});
    };
    for (std::size_t k = 0; k < entries_.size();) {
      const Entry& entry = entries_[k];
      for (++k; k < entries_.size() && entries_[k].edge == entry.edge; ++k) {
        if (entries_[k].value == entry.value) continue;
        fail(entries_[k].line,
             "entry " + name(entry) +
                 (entries_[k].upper == entry.upper
                      ? " repeats line " + std::to_string(entry.line) + " with another value"
                      : " differs on the two sides of the diagonal; allowed: a symmetric matrix "
                        "(w_ij = w_ji)"));
      }
      if (!symmetric_ && entries_[k - 1].upper == entry.upper)
        fail(entry.line, "entry " + name(entry) +
                             " is on one side of the diagonal only; allowed: a symmetric matrix");
      edges_.push_back(entry.edge);
      weights_.push_back(entry.value);
    }
  }

  void require_unit_rows() const {
    std::vector<double> sum(nodes_, 0);
    std::vector<std::size_t> line(nodes_, 0);
    for (const auto& [row, value, number] : diagonal_) {
      if (line[row] != 0)
        fail(number, "diagonal entry " + std::to_string(row + std::uint64_t{1}) + " repeats line " +
                         std::to_string(line[row]));
      sum[row] += value;
      line[row] = number;
    }
    for (std::size_t k = 0; k < edges_.size(); ++k) {
      sum[edges_[k].u] += weights_[k];
      sum[edges_[k].v] += weights_[k];
    }
    for (NodeId i = 0; i < nodes_; ++i)
      if (!(std::abs(sum[i] - 1) <= 1e-9))
        fail(line[i] > 0 ? line[i] : number_,
             "row " + std::to_string(i + std::uint64_t{1}) + " sums to " + std::to_string(sum[i]) +
                 "; allowed: 1 (a mixing matrix), or no diagonal at all");
  }

  LinkList finish() {
    pair_up();
    const bool adjacency =
        std::all_of(weights_.begin(), weights_.end(), [](double w) { return w == 1; }) &&
        std::all_of(diagonal_.begin(), diagonal_.end(),
                    [](const auto& entry) { return std::get<1>(entry) == 1; });
    if (!adjacency && !diagonal_.empty()) require_unit_rows();
    LinkList list;
    list.nodes = nodes_;
    for (const Entry& entry : entries_)
      if (!entry.upper)
        list.links.push_back(
            {entry.edge, entry.line, adjacency ? std::nullopt : std::optional(entry.value)});
    if (adjacency)
      for (const auto& [row, value, line] : diagonal_) list.links.push_back({{row, row}, line, {}});
    return list;
  }

  std::string_view text_;
  NodeId max_nodes_, nodes_ = 0;
  std::size_t number_ = 0;  // of the current line
  bool pattern_ = false, symmetric_ = false;
  std::uint64_t announced_ = 0;
  std::vector<Entry> entries_;
  std::vector<std::tuple<NodeId, double, std::size_t>> diagonal_;
  std::vector<Edge> edges_;
  std::vector<double> weights_;
};

}  // namespace

LinkList parse_matrix_market(std::string_view text, NodeId max_nodes) {
  return MatrixMarketParser(text, max_nodes).parse();
}

}  // namespace starling::topology
