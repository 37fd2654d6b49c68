#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "node/data/loaders/stored_array.h"

struct zip;

namespace starling::data {

// The arrays of an NPZ file, which is a ZIP archive of NPY files.
//
// Errors  ConfigError with the file and the array: the archive is damaged, or expands too much.
class Npz {
 public:
  // It must not outlive its archive.
  struct Member {
    std::unique_ptr<Source> source;  // at the first value
    StoredArray array;
  };

  explicit Npz(const Source& file);

  // By name, without ".npy". An array of other things than numbers has no type.
  const std::map<std::string, StoredArray>& arrays() const { return arrays_; }
  Member open(const std::string& name) const;             // an array of numbers
  std::string short_text(const std::string& name) const;  // an array with one ASCII text
  [[noreturn]] void fail(const std::string& why) const { file_.fail(why); }

 private:
  const Source& file_;
  std::unique_ptr<zip, void (*)(zip*)> archive_;
  std::map<std::string, StoredArray> arrays_;
};

}  // namespace starling::data
