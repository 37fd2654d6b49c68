#pragma once

#include <sys/types.h>

#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

#include "modules.h"

namespace starling::data {

// A Python that runs a script, and talks on its standard input. It ends with this object.
class PythonChild {
 public:
  // The child has not started, or has ended. The text says which one, or how.
  struct NoStart : std::runtime_error {
    using std::runtime_error::runtime_error;
  };
  struct Ended : std::runtime_error {
    using std::runtime_error::runtime_error;
  };

  explicit PythonChild(const char* script);
  ~PythonChild();
  PythonChild(const PythonChild&) = delete;
  PythonChild& operator=(const PythonChild&) = delete;

  void send(std::string_view request);
  void receive(std::span<std::byte> bytes);

 private:
  struct Descriptor {
    Descriptor() = default;
    ~Descriptor();
    Descriptor(const Descriptor&) = delete;
    Descriptor& operator=(const Descriptor&) = delete;

    int number = -1;
  };
  int reap();
  [[noreturn]] void report_end();
  std::string last_message() const;

  Descriptor socket_, messages_;
  pid_t id_ = 0;  // 0: it has ended
};

// Python takes longer to start than to read a part of a table. So while somebody holds this object,
// a child that has done its work waits here for more.
struct IdleChildren {
  static std::shared_ptr<IdleChildren> of_this_thread();
  std::vector<std::unique_ptr<PythonChild>> children;
};

}  // namespace starling::data
