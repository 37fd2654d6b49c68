// From the entries of a matrix to links, for Matrix Market and for dense text.
//
// Users compute W in float32, or with a solver, and print it with few digits. So sums and symmetry
// hold only up to rounding. A run needs them exactly, or the mean would drift. We accept an error
// of kWeightRounding, repair it, and say so in a note.
#include "topology/files/matrix_entries.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "topology/files/link_list.h"
#include "topology/graph.h"
#include "topology/node_names.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

constexpr double kUnnoticed = 1e-9;  // a smaller repair needs no note

class MatrixLinks {
 public:
  explicit MatrixLinks(MatrixEntries matrix) : matrix_(std::move(matrix)) {
    list_.nodes = matrix_.nodes;
    list_.names = matrix_.names;
    for (const Entry& entry : matrix_.entries)
      (entry.row == entry.column ? diagonal_ : others_).push_back(entry);
    const auto is_zero = [](const Entry& entry) { return entry.value == 0; };
    std::erase_if(diagonal_, is_zero);
    is_adjacency_ = std::ranges::all_of(
        matrix_.entries, [](const Entry& entry) { return entry.value == 0 || entry.value == 1; });
    std::ranges::sort(others_, {}, [](const Entry& entry) {
      return std::tuple(edge_of(entry), is_upper(entry), entry.line);
    });
  }

  LinkList finish() && {
    const std::optional<Fault> asymmetry = pair_up();
    if (asymmetry && (is_adjacency_ || diagonal_.empty()))
      refuse_line(asymmetry->line,
                  asymmetry->what + "; allowed: a symmetric matrix (w_ij = w_ji), " +
                      "or a mixing matrix with a diagonal whose columns sum to 1; " +
                      "write one-way links as GraphML, or as an edge list with '# directed true'");
    if (asymmetry) use_arcs();
    if (is_adjacency_) {
      for (LinkList::Link& link : list_.links)
        if (link.weight == 1.0) link.weight.reset();
      for (const Entry& entry : diagonal_) list_.links.push_back({edge_of(entry), entry.line, {}});
    } else if (!diagonal_.empty()) {
      require_unit_sums(asymmetry);
    }
    return std::move(list_);
  }

 private:
  using Entry = MatrixEntries::Entry;
  struct Fault {
    std::size_t line;
    std::string what;
  };

  static bool is_upper(const Entry& entry) { return entry.row < entry.column; }
  static Edge edge_of(const Entry& entry) {
    return {std::min(entry.row, entry.column), std::max(entry.row, entry.column)};
  }
  std::string label_of(NodeId index) const {
    return matrix_.names.empty() ? std::to_string(index + std::uint64_t{1})
                                 : quoted_name(matrix_.names[index]);
  }
  std::string name_of(const Entry& entry) const {
    return "entry " + label_of(edge_of(entry).u) + " " + label_of(edge_of(entry).v);
  }

  // Makes the edges of a symmetric matrix. Returns the first entry that is not symmetric. A link
  // has one entry on each side of the diagonal; more are parallel links.
  std::optional<Fault> pair_up() {
    std::optional<Fault> fault;
    double largest_repair = 0;
    for (std::size_t begin = 0, end = 0; begin < others_.size(); begin = end) {
      const Entry& first = others_[begin];
      for (++end; end < others_.size() && edge_of(others_[end]) == edge_of(first); ++end) {
        const Entry &entry = others_[end], &before = others_[end - 1];
        if (is_upper(entry) == is_upper(before) && entry.value != before.value)
          refuse_line(entry.line, name_of(entry) + " repeats line " + std::to_string(before.line) +
                                      " with another value");
      }
      const Entry& last = others_[end - 1];
      const bool one_side = !matrix_.one_triangle && is_upper(first) == is_upper(last);
      const double mirror = one_side ? 0 : last.value, apart = std::abs(first.value - mirror);
      const double size = std::max(std::abs(first.value), std::abs(mirror));
      if (!fault && apart > kWeightRounding * std::max(size, 1.0))
        fault = {last.line,
                 name_of(first) +
                     (one_side ? " is on one side of the diagonal only"
                               : " differs on the two sides of the diagonal: " + shortest(mirror) +
                                     " and " + shortest(first.value))};
      largest_repair = std::max(largest_repair, apart / 2);
      for (std::size_t k = begin; k < end; ++k)
        if (is_upper(others_[k]) == is_upper(first))
          list_.links.push_back(
              {edge_of(first), others_[k].line, first.value + (mirror - first.value) / 2});
    }
    if (!fault && largest_repair > kUnnoticed)
      list_.notes.push_back(
          "the matrix is symmetric only up to rounding; each link has the mean of "
          "its two entries, which changes them by up to " +
          shortest(largest_repair));
    return fault;
  }

  void use_arcs() {
    list_.directed = true;
    list_.links.clear();
    for (const Entry& entry : others_)
      list_.links.push_back({{entry.column, entry.row}, entry.line, entry.value});
    list_.notes.emplace_back(
        "the matrix is not symmetric, so its links are one-way: entry i j is what node i takes "
        "from node j");
  }

  // Of the columns, which are also the rows if the matrix is symmetric.
  void require_unit_sums(const std::optional<Fault>& asymmetry) {
    std::vector<double> sum(matrix_.nodes, 0);
    std::vector<std::size_t> line(matrix_.nodes, 0);
    for (const Entry& entry : diagonal_) {
      if (line[entry.row] != 0)
        refuse_line(entry.line, "diagonal entry " + label_of(entry.row) + " repeats line " +
                                    std::to_string(line[entry.row]));
      sum[entry.row] += entry.value;
      line[entry.row] = entry.line;
    }
    std::optional<Edge> before;
    for (const LinkList::Link& link : list_.links) {
      if (std::exchange(before, link.ends) == link.ends) continue;  // parallel
      sum[link.ends.u] += link.weight.value_or(0);
      if (!list_.directed) sum[link.ends.v] += link.weight.value_or(0);
    }
    double largest_repair = 0;
    for (NodeId i = 0; i < matrix_.nodes; ++i) {
      largest_repair = std::max(largest_repair, std::abs(sum[i] - 1));
      if (std::abs(sum[i] - 1) <= kWeightRounding) continue;
      const std::string sums = label_of(i) + " sums to " + shortest(sum[i]);
      if (asymmetry)
        refuse_line(asymmetry->line,
                    asymmetry->what + ", and column " + sums +
                        "; allowed: a symmetric matrix, or columns that sum to 1 (transpose the "
                        "matrix of a Markov chain)");
      refuse_line(line[i] > 0 ? line[i] : matrix_.last_line,
                  "row " + sums + "; allowed: 1 within " + shortest(kWeightRounding) +
                      " (a mixing matrix), or no diagonal at all");
    }
    if (largest_repair > kUnnoticed)
      list_.notes.push_back(
          "the sums are 1 only up to rounding; each node keeps the exact rest, "
          "which changes the diagonal by up to " +
          shortest(largest_repair));
  }

  MatrixEntries matrix_;
  std::vector<Entry> diagonal_, others_;
  bool is_adjacency_ = false;
  LinkList list_;
};

}  // namespace

LinkList links_of_matrix(MatrixEntries matrix) { return MatrixLinks(std::move(matrix)).finish(); }

}  // namespace starling::topology
