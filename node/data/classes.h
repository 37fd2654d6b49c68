#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "node/data/data.h"

namespace starling::data {

inline constexpr std::size_t kMaxClasses = 65536;

// The name of a class is the same in every file: 1, 1.0 and 01 are the class "1".
std::string class_name(double number);
std::string class_name(std::string_view label, bool decimal_comma = false);

// For the comparison of names: small letters, and single blanks between words.
std::string folded(std::string_view name);

// The position of a name, else of one that differs only in case or blanks.
std::optional<std::size_t> find_name(const std::vector<std::string>& names, std::string_view name);

// For each of many names, its position in `among`, by the same rule; kNowhere if it has none. No
// position is given twice.
inline constexpr std::size_t kNowhere = SIZE_MAX;
std::vector<std::size_t> places_of_names(const std::vector<std::string>& names,
                                         const std::vector<std::string>& among);

// Puts the classes into the order that all nodes use, without duplicates: numbers ascending, or by
// bytes if one of them is a text.
//
// Errors  ConfigError that begins with `place`: two names differ only in case or blanks.
void sort_classes(std::vector<std::string>& names, std::string_view place,
                  std::string_view what = "classes");

// Gives the labels of `data` the positions of their classes in `names`.
//
// Errors  ConfigError that begins with `place`: `names` lacks a class of the data.
void set_classes(Dataset& data, const std::vector<std::string>& names, std::string_view place);

// Finds the classes of numeric labels, and replaces each label by the position of its class.
void number_classes(Dataset& data, std::string_view place);

// Refuses labels that are probably the target of a regression.
//
// Errors  ConfigError that begins with `place`: fractions, or more than 50 classes with fewer than
//         4 rows each on average.
void refuse_targets(const std::vector<std::string>& names, std::uint64_t rows,
                    std::string_view place);

// find_name() for many names, which differ in more than case and blanks.
class NameIndex {
 public:
  explicit NameIndex(const std::vector<std::string>& names);
  std::optional<std::size_t> find(const std::string& name);

 private:
  std::unordered_map<std::string, std::size_t> exact_, folded_;
};

}  // namespace starling::data
