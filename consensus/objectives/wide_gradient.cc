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

namespace starling::objectives {

namespace {

constexpr std::uint64_t kWorkPerColumn = 4;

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
void wide_gradient(const DataRows& rows, RowLoss loss, double l2,
                   const starling_derivatives& wanted) {
  const std::uint64_t m = rows.count(), d = rows.columns();
  const double *const x = wanted.x, *const shift = rows.data().shift;
  thread_local std::deque<Cells> of_thread;  // the system would clear new pages in every pass
  std::deque<Cells>& cells = of_thread;
  if (!cells.empty() && cells[0].columns() != d) cells.clear();
  const PartsOfSum parts(m, rows.work(m), d, rows.stored());
  while (cells.size() < parts.slots()) cells.emplace_back(d);
  const double last_x = x[d - 1] - (shift ? dot_in_order(shift, x, d - 1) : 0);
  std::vector<double> losses(parts.slots());
  double total_loss = 0, *const total = wanted.gradient;
  parts.in_waves(
      [&](std::uint64_t begin, std::uint64_t end, std::size_t slot) {
        Cell* const own = cells[slot].data();
        for (std::uint64_t j = 0; j < d; ++j) own[j] = {x[j], 0};
        own[d - 1].x = last_x;
        losses[slot] = add_wide_rows(rows, loss, begin, end, own);
      },
      [&](std::size_t first, std::size_t count) {
        for (std::size_t slot = 0; slot < count; ++slot) total_loss += losses[slot];
        in_ranges(d, kWorkPerColumn * d, [&](std::size_t begin, std::size_t end) {
          for (std::size_t slot = 0; slot < count; ++slot) {
            const Cell* const more = cells[slot].data();
            const bool is_first = first + slot == 0;
            for (std::size_t j = begin; j < end; ++j)
              total[j] = is_first ? more[j].gradient : total[j] + more[j].gradient;
          }
        });
      });
  const double share = 1 / static_cast<double>(m), slopes = total[d - 1];
  const auto finish = [&](std::uint64_t begin, std::uint64_t end, double*) {
    double squares = 0;
    for (std::uint64_t j = begin; j < end; ++j) {
      const double pull = l2 > 0 ? l2 * rows.penalty(j) * x[j] : 0;
      total[j] = share * (shift && j + 1 < d ? total[j] - shift[j] * slopes : total[j]) + pull;
      squares += pull * x[j];
    }
    return squares;
  };
  *wanted.value =
      share * total_loss + PartsOfSum(d, kWorkPerColumn * d, 0).add_to<double>(nullptr, finish) / 2;
}

}  // namespace starling::objectives
