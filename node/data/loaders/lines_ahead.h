#pragma once

// A reader takes one line at a time, because a line can depend on all earlier ones, and the first
// error must be the first in the file. But most of its time goes into the numbers of ordinary
// lines. So all threads parse those of the lines in the buffer before the reader comes to them.

#include <string_view>
#include <vector>

#include "consensus/kernels/team.h"
#include "node/data/loaders/parts.h"

namespace starling::data {

template <class Parsed>
class LinesAhead {
 public:
  // The result for the line that `source` has just returned. Null: the reader must parse it.
  //
  // parse   (line, Parsed&), on any thread; false if the line is not ordinary
  // choice  Lines that it will not want are left out, on the guess that each line is a row.
  template <class Parse>
  const Parsed* find(const Source& source, std::string_view line, const RowChoice& choice,
                     Parse parse) {
    if (Team::size() == 1 || !choice.wants_next()) return nullptr;
    if (source.line_number() - first_ >= lines_.size()) parse_buffer(source, line, choice, parse);
    const Slot& slot = slots_[source.line_number() - first_];
    return slot.valid ? &slot.parsed : nullptr;
  }
  // That of a later line, whose memory another core may still have in its cache. It may be null.
  const Parsed* upcoming(const Source& source) const {
    constexpr std::size_t kAhead = 6;
    const std::size_t k = source.line_number() - first_ + kAhead;
    return k < lines_.size() ? &slots_[k].parsed : nullptr;
  }
  void forget() { lines_.clear(); }  // before the next source

 private:
  static constexpr std::uint64_t kWorkOfByte = 4;

  template <class Parse>
  void parse_buffer(const Source& source, std::string_view line, RowChoice choice, Parse parse) {
    first_ = source.line_number();
    lines_.assign(1, line);
    source.append_buffered_lines(lines_);
    if (slots_.size() < lines_.size()) slots_.resize(lines_.size());
    std::uint64_t bytes = 0;
    for (std::size_t k = 0; k < lines_.size(); ++k, choice.pass())
      if ((slots_[k].valid = choice.wants_next())) bytes += lines_[k].size();
    in_ranges(lines_.size(), kWorkOfByte * bytes, [&](std::size_t begin, std::size_t end) {
      for (std::size_t k = begin; k < end; ++k)
        slots_[k].valid = slots_[k].valid && parse(lines_[k], slots_[k].parsed);
    });
  }

  struct Slot {
    bool valid = false;
    Parsed parsed;
  };
  std::uint64_t first_ = 0;  // the number of lines_[0]
  std::vector<std::string_view> lines_;
  std::vector<Slot> slots_;
};

}  // namespace starling::data
