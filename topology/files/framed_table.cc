// An adjacency table as people keep it in a spreadsheet:
//
//   Links of our sites
//   ,A,B,C,Total,Remark
//   A,0,1,1,2,new
//   ...
//   Total,2,2,2,6
//   As of May
//
// This file cuts off that frame, and passes the rest to the parsers of matrices.
#include <algorithm>
#include <cmath>
#include <set>
#include <span>

#include "topology/files/link_list.h"
#include "topology/files/table_cells.h"
#include "topology/node_names.h"
#include "topology/text.h"

namespace starling::topology {
namespace {

constexpr std::size_t kMostTitles = 10, kMostFrameRows = 30, kLeastFramedNodes = 3;

// Empty if the rows are too many for their width.
std::vector<TableRow> framed_rows(std::string_view text, char separator) {
  std::vector<TableRow> rows;
  std::size_t widest = 0;
  for (std::size_t line = 1; !text.empty(); ++line) {
    const std::string_view text_of_row = next_line(text);
    TableRow row{{}, line};
    if (!split_edge_row(text_of_row, separator, row.cells)) row.cells = {text_of_row};
    widest = std::max(widest, row.cells.size());
    if (!row.cells.empty()) rows.push_back(std::move(row));
    if (rows.size() > widest + kMostFrameRows) return {};
  }
  return rows;
}

double entry_at(const TableRow& row, std::size_t k) {
  if (k >= row.cells.size()) return 0;
  return number_in<double>(with_decimal_point(row.cells[k])).value_or(0);
}

class Frame {
 public:
  explicit Frame(std::span<const TableRow> rows)
      : head_(rows.front()),
        body_(rows.begin() + 1, rows.end()),
        above_(head_.cells.begin(), head_.cells.end()) {}

  std::optional<LinkList> parse(bool has_title, NodeId max_nodes) {
    if (has_title) cut_ = ", the text above line " + std::to_string(head_.line);
    const std::size_t rows = body_.size();
    while (!body_.empty() && rows - body_.size() < kMostFrameRows &&
           (ends_with_total() || ends_with_remark()))
      body_.pop_back();
    if (body_.size() + 1 < kLeastFramedNodes) return std::nullopt;
    if (body_.size() < rows) cut_ += ", the rows below line " + std::to_string(body_.back().line);
    if (has_names_twice()) cut_columns();
    if (cut_.empty()) return std::nullopt;
    const std::string text = plain_table();
    std::optional<LinkList> list = parse_adjacency_table(text, max_nodes);
    if (!list) list = parse_dense_matrix(text, max_nodes);
    if (list) list->notes.push_back("these parts of the table are not read:" + cut_.substr(1));
    return list;
  }

 private:
  // A node may be called Sum, too.
  bool ends_with_total() const {
    const TableRow& last = body_.back();
    if (!names_total(last.cells[0])) return false;
    if (!above_.contains(last.cells[0])) return true;
    for (std::size_t k = 1; k < std::min(body_.size(), last.cells.size()); ++k) {
      double rest = -2 * entry_at(last, k);
      for (const TableRow& row : body_) rest += entry_at(row, k);
      if (std::abs(rest) > kWeightRounding * static_cast<double>(body_.size())) return false;
    }
    return true;
  }

  bool ends_with_remark() const {
    const auto& cells = body_.back().cells;
    if (!cells[0].empty() && (above_.contains(cells[0]) || is_entry(cells[0]))) return false;
    return cells.size() <= 2 || !std::all_of(cells.begin() + 1, cells.end(), is_entry);
  }

  // Whether most rows begin with the name of a column.
  bool has_names_twice() {
    std::size_t twice = 0;
    for (const TableRow& row : body_) {
      if (!at_left_.insert(row.cells[0]).second) return false;
      twice += above_.contains(row.cells[0]);
    }
    return twice >= kLeastFramedNodes && 2 * twice > body_.size() &&
           (head_.cells[0].empty() || !is_entry(body_[0].cells[0]));
  }

  void cut_columns() {
    const std::size_t n = body_.size(), corner = at_left_.contains(head_.cells[0]) ? 0 : 1;
    const std::size_t columns = head_.cells.size() - corner;
    const auto refuse = [&] {
      refuse_line(head_.line, "this adjacency table has " + std::to_string(n) + " rows and " +
                                  std::to_string(columns) +
                                  " columns; give each node one of both, and remove the others");
    };
    if (columns < n) refuse();
    for (std::size_t k = n; k < columns; ++k) {
      const std::string_view name = head_.cells[corner + k];
      const auto has_link = [&](const TableRow& row) { return entry_at(row, k + 1) != 0; };
      if (at_left_.contains(name) || (!names_total(name) && std::ranges::any_of(body_, has_link)))
        refuse();
      cut_ += ", column " + quoted_name(name);
    }
    head_.cells.resize(corner + n);
    bool has_remarks = false;
    for (TableRow& row : body_) {
      for (; row.cells.size() > columns + 1 && entry_at(row, row.cells.size() - 1) == 0;
           row.cells.pop_back())
        has_remarks = true;
      if (row.cells.size() <= columns + 1) row.cells.resize(std::min(row.cells.size(), n + 1));
    }
    if (has_remarks) cut_ += ", the text to the right";
  }

  // Each row keeps its line, for messages.
  std::string plain_table() const {
    std::string text;
    std::size_t line = 1;
    const auto add = [&](const TableRow& row) {
      for (; line < row.line; ++line) text += '\n';
      for (const std::string_view cell : row.cells) text.append("\"").append(cell).append("\";");
    };
    add(head_);
    std::ranges::for_each(body_, add);
    return text;
  }

  TableRow head_;
  std::vector<TableRow> body_;
  std::set<std::string_view> above_, at_left_;
  std::string cut_;  // a list with a comma in front
};

}  // namespace

bool names_total(std::string_view name) {
  constexpr std::string_view kWords[] = {"total", "totals", "grand total", "sum", "all", "degree"};
  if (name.ends_with(':')) name.remove_suffix(1);
  return std::ranges::count(kWords, lower_ascii(name)) > 0;
}

std::optional<LinkList> parse_framed_table(std::string_view text, NodeId max_nodes) {
  for (const char separator : {';', '\t', ',', ' '}) {
    const std::vector<TableRow> rows = framed_rows(text, separator);
    for (std::size_t top = 0; top <= kMostTitles && top < rows.size(); ++top) {
      const auto& cells = rows[top].cells;
      if (cells.size() >= kLeastFramedNodes)
        if (auto list = Frame(std::span(rows).subspan(top)).parse(top > 0, max_nodes)) return list;
      // Neither a row of numbers nor the header of edges is a title.
      if (std::ranges::all_of(cells, is_entry) ||
          (cells.size() > 1 && separator != ' ' && names_ends_or_weight(cells)))
        break;
    }
  }
  return std::nullopt;
}

}  // namespace starling::topology
