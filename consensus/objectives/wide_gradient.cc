// With many columns, a pass over sparse rows waits for memory: each entry reads x and changes the
// gradient at a random place. Four things shorten that time.
//
//   - x_j and gradient_j share a cache line, so an entry misses the cache once and not twice.
//   - A block has so few rows that their lines are still in the L1 cache when the slopes are known.
//   - Each line is requested about a row before it is needed.
//   - The lines lie in huge pages, so their addresses need no walk through the page tables.
#include "consensus/objectives/wide_gradient.h"

#include <sys/mman.h>

#include <deque>
#include <memory>
#include <new>
#include <thread>

namespace starling::objectives {

namespace {

struct Cell {
  double x, gradient;
};

// One cell for each column. Memory from malloc may already have small pages.
class Cells {
 public:
  explicit Cells(std::size_t columns)
      : columns_(columns),
        bytes_(columns * sizeof(Cell) + 2 * kHugePage),
        map_(mmap(nullptr, bytes_, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)) {
    if (map_ == MAP_FAILED) throw std::bad_alloc();
    madvise(map_, bytes_, MADV_HUGEPAGE);  // may fail
    void* first = map_;
    std::size_t room = bytes_;
    cells_ = static_cast<Cell*>(std::align(kHugePage, columns * sizeof(Cell), first, room));
  }
  ~Cells() { munmap(map_, bytes_); }
  Cells(const Cells&) = delete;
  Cells& operator=(const Cells&) = delete;

  std::size_t columns() const { return columns_; }
  Cell* data() const { return cells_; }

 private:
  static constexpr std::size_t kHugePage = std::size_t{2} << 20;
  std::size_t columns_, bytes_;
  void* map_;
  Cell* cells_ = nullptr;
};

// Adds the gradients of these rows to the cells, and returns the sum of their losses.
double add_wide_rows(const DataRows& rows, RowLoss loss, std::uint64_t begin, std::uint64_t end,
                     Cell* cells) {
  constexpr std::uint64_t kRows = 4;
  constexpr std::ptrdiff_t kAhead = 128;  // entries
  const std::uint32_t* const last = rows.data().column + rows.stored();
  double total = 0;
  for (std::uint64_t first = begin; first < end; first += kRows) {
    const std::uint64_t count = std::min(kRows, end - first);
    double z[kRows] = {};
    for (std::uint64_t r = 0; r < count; ++r) {
      const DataRows::Entries a = rows.entries(first + r);
      double score = 0;
      const std::uint32_t* const later = a.column + std::min(kAhead, last - (a.column + a.size));
      for (std::uint64_t k = 0; k < a.size; ++k) {
        __builtin_prefetch(cells + later[k]);
        score += a.value[k] * cells[a.column[k]].x;
      }
      z[r] = score;
    }
    SplitLoss sum;
    for (std::uint64_t r = 0, row = first; r < count; ++r, ++row)
      if (rows.has_row_terms())
        total += weighted_derivatives(loss, rows.label(row), rows.offset(row), rows.weight(row),
                                      &z[r], nullptr);
      else
        sum.add(loss_derivatives(loss, rows.label(row), 1, &z[r], nullptr, 1));
    total += sum.value();
    for (std::uint64_t r = 0; r < count; ++r) {
      const DataRows::Entries a = rows.entries(first + r);
      const double slope = z[r];
      for (std::uint64_t k = 0; k < a.size; ++k) cells[a.column[k]].gradient += slope * a.value[k];
    }
  }
  return total;
}

}  // namespace

// With a shift s, a row is its entries minus s times its last column.
void wide_gradient(const DataRows& rows, RowLoss loss, double l2, std::uint64_t parts,
                   const starling_derivatives& wanted) {
  const std::uint64_t m = rows.count(), d = rows.columns();
  const double *const x = wanted.x, *const shift = rows.data().shift;
  thread_local std::deque<Cells> of_thread;  // the system would clear new pages in every pass
  std::deque<Cells>& cells = of_thread;
  if (!cells.empty() && cells[0].columns() != d) cells.clear();
  while (cells.size() < parts) cells.emplace_back(d);
  std::vector<double> losses(parts);
  const auto work = [&](std::uint64_t part) {
    Cell* const own = cells[part].data();
    for (std::uint64_t j = 0; j < d; ++j) own[j] = {x[j], 0};
    if (shift) own[d - 1].x -= dot_in_order(shift, x, d - 1);
    losses[part] = add_wide_rows(rows, loss, m * part / parts, m * (part + 1) / parts, own);
  };
  {
    std::vector<std::jthread> others;
    for (std::uint64_t part = 1; part < parts; ++part) others.emplace_back(work, part);
    work(0);
  }
  Cell* const total = cells[0].data();
  for (std::uint64_t part = 1; part < parts; ++part) {
    losses[0] += losses[part];
    const Cell* const more = cells[part].data();
    for (std::uint64_t j = 0; j < d; ++j) total[j].gradient += more[j].gradient;
  }
  for (std::uint64_t j = 0; shift && j + 1 < d; ++j)
    total[j].gradient -= shift[j] * total[d - 1].gradient;
  total[d - 1].x = x[d - 1];
  const double share = 1 / static_cast<double>(m);
  double squares = 0;
  for (std::uint64_t j = 0; j < d; ++j) {
    const double pull = l2 > 0 ? l2 * rows.penalty(j) * total[j].x : 0;
    wanted.gradient[j] = share * total[j].gradient + pull;
    squares += pull * total[j].x;
  }
  *wanted.value = share * losses[0] + squares / 2;
}

}  // namespace starling::objectives
