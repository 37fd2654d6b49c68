// Debian 12 has no library for Parquet, and Arrow is too large to become a part of every node. So
// pyarrow reads the file in a child process, and writes its table as CSV into a pipe. Every rule of
// tables then holds here, too, and none exists twice. In front of the table stand the names of its
// categories, each on a line, and a byte 0.
//
// The end of the pipe does not tell whether the child has finished or died. Its exit code may be
// lost, because a program around the library can reap all children. So the child says so itself, as
// the last line of its messages.

#include "node/data/loaders/parquet.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <fstream>

namespace starling::data {
namespace {

constexpr const char* kComplete = "complete";

// Arguments: the file, kNestedField and kComplete. The text of a double has all its bits.
constexpr const char* kScript = R"(
import sys
sys.path = [folder for folder in sys.path if folder not in ("", ".")]
import os
file, nested, complete = sys.argv[1:]

def end(text):
    os.write(2, ("\n" + " ".join(text.split())[:400]).encode(errors="replace"))
    os._exit(0)

try:
    import pyarrow as pa, pyarrow.compute as pc, pyarrow.parquet as pq
    if int(pa.__version__.split(".")[0]) < 13:
        raise ImportError("found " + pa.__version__)
except ImportError as error:
    end(f"is Parquet, which needs pyarrow 13 or newer in {sys.executable} ({error}): "
        "run `pip install pyarrow`, or name another Python in STARLING_PYTHON")

def fields(column, of_pandas):
    if pa.types.is_dictionary(column.type):
        column = column.dictionary_decode()
    kind = str(column.type)
    if (pa.types.is_nested(column.type) or "binary" in kind or of_pandas.startswith("period")
            or kind.startswith(("extension", "duration"))):
        return pa.repeat(nested, len(column))
    if pa.types.is_floating(column.type):
        column = column.cast(pa.float64())
    column = column.cast(pa.string())
    if "string" in kind and pc.any(pc.match_substring_regex(column, r'[",;|\s]|^$')).as_py():
        column = pc.binary_join_element_wise('"', pc.replace_substring(column, '"', '""'), '"', "")
    return column

def write(out, columns):
    lines = pc.binary_join_element_wise(*columns, ",", null_handling="replace",
                                        null_replacement="NA")
    out.write(pc.binary_join(pa.ListArray.from_arrays([0, len(lines)], lines), "\n")[0].as_buffer())
    out.write(b"\n")

partition_keys = []  # the rows are sorted by these, so the first ones do not show their kind

def delta_table():
    try:
        import deltalake
    except ImportError:
        end(f"is a Delta table, which needs `pip install deltalake` in {sys.executable}")
    delta = deltalake.DeltaTable(file)
    table = delta.to_pyarrow_dataset()
    partition_keys.extend(delta.metadata().partition_columns)
    parts = sorted(table.get_fragments(), key=lambda part: part.path)  # one order on all nodes
    return table.schema, lambda rows: (batch for part in parts for batch in part.to_batches(
        schema=table.schema, batch_size=rows, use_threads=False))

def parquet_table():
    table = pq.ParquetFile(pa.OSFile(file), page_checksum_verification=True, buffer_size=1 << 16)
    return table.schema_arrow, lambda rows: table.iter_batches(rows, use_threads=False)

try:
    schema, batches = delta_table() if os.path.isdir(file) else parquet_table()
    names, pandas = schema.names, schema.pandas_metadata or {}
    index = pandas.get("index_columns", [])
    unnamed = ("__index_level_", "__null_dask_index__")
    order = [j for j, name in enumerate(names) if not name.startswith(unnamed)]
    if (pandas.get("creator") or {}).get("library") == "fastparquet" and index == ["index"]:
        order.remove(names.index("index"))
    # pandas stores its index last, where it would pass for the label.
    order.sort(key=lambda j: names[j] not in index)
    declared = {column.get("field_name"): column for column in pandas.get("columns", [])}
    declared = [declared.get(name, {}) for name in names]
    with open(1, "wb", closefd=False) as out:
        for j in order:
            if (names[j] in partition_keys if "string" in str(schema.types[j])
                    else declared[j].get("pandas_type") == "categorical"):
                out.write(names[j].encode() + b"\n")
        out.write(b"\0")
        out.write(",".join('"' + names[j].replace('"', '""') + '"' for j in order).encode() + b"\n")
        for batch in batches(2**19 // len(names) + 64):
            if batch.num_rows:
                write(out, [fields(batch.column(j), declared[j].get("numpy_type") or "")
                            for j in order])
except Exception as error:
    end(f"pyarrow cannot read this Parquet file: {error or type(error).__name__}")
end(complete)
)";

struct Descriptor {
  Descriptor() = default;
  ~Descriptor() {
    if (number >= 0) close(number);
  }
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;

  int number = -1;
};

class ParquetSource final : public Source {
 public:
  ParquetSource(const std::string& file, std::uint64_t bytes)
      : Source(file, kSourceBufferBytes), bytes_(bytes) {
    std::array<int, 2> ends{};
    messages_.number = memfd_create("pyarrow", MFD_CLOEXEC);
    if (messages_.number < 0 || pipe2(ends.data(), O_CLOEXEC) != 0) fail(std::strerror(errno));
    Descriptor output;
    table_.number = ends[0];
    output.number = ends[1];
    start(output.number);
  }
  // Apart from the constructor, so that an error ends the child.
  void read_categories() {
    std::string name;
    for (char letter = 0; fetch(&letter, 1) == 1 && letter != 0;)
      if (letter == '\n')
        categories_.push_back(std::exchange(name, {}));
      else
        name += letter;
  }
  ~ParquetSource() override {
    if (child_ == 0) return;
    kill(child_, SIGKILL);
    reap();
  }

  bool has_names() const override { return true; }
  std::vector<std::string> categories() const override { return categories_; }

 private:
  void start(int output) {
    const char* const chosen = std::getenv("STARLING_PYTHON");
    const std::string python = chosen && *chosen ? chosen : "python3";
    std::vector<std::string> words{python,   "-c", kScript, name(), std::string(kNestedField),
                                   kComplete};
    std::vector<char*> arguments(words.size() + 1);
    std::ranges::transform(words, arguments.begin(), [](std::string& word) { return word.data(); });
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, messages_.number, STDERR_FILENO);
    const int error =
        posix_spawnp(&child_, python.c_str(), &actions, nullptr, arguments.data(), environ);
    posix_spawn_file_actions_destroy(&actions);
    if (error != 0)
      fail("is Parquet, which needs Python and `pip install pyarrow`, but " + python +
           " does not start (" + std::strerror(error) + "): name a Python in STARLING_PYTHON");
  }

  std::size_t fetch(char* target, std::size_t size) override {
    std::size_t done = 0;
    while (done < size && child_ != 0) {
      const ssize_t count = ::read(table_.number, target + done, size - done);
      if (count < 0 && errno != EINTR) fail(std::strerror(errno));
      if (count > 0) done += static_cast<std::size_t>(count);
      if (count == 0) require_complete();
    }
    refuse_expansion(*this, bytes_, offset() + done);
    return done;
  }

  int reap() {
    int status = 0;
    while (waitpid(child_, &status, 0) < 0 && errno == EINTR) continue;
    child_ = 0;
    return status;
  }

  void require_complete() {
    const int status = reap();
    const std::string last = last_message();
    if (last == kComplete) return;
    if (status == 0 && !last.empty()) fail(last);
    fail("pyarrow has ended before the end of this Parquet file, " +
         (WIFSIGNALED(status) ? "by signal " + std::to_string(WTERMSIG(status))
                              : "with exit code " + std::to_string(WEXITSTATUS(status))) +
         (last.empty() ? "" : ": " + last));
  }

  std::string last_message() const {
    constexpr off_t kTailBytes = 2048;
    std::string tail(kTailBytes, '\0');
    const off_t from = std::max<off_t>(lseek(messages_.number, 0, SEEK_END) - kTailBytes, 0);
    const ssize_t count = pread(messages_.number, tail.data(), tail.size(), from);
    tail.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    if (tail.ends_with('\n')) tail.pop_back();
    tail.erase(0, tail.rfind('\n') + 1);
    std::erase_if(tail, [](unsigned char byte) { return byte < ' '; });
    return tail;
  }

  std::uint64_t bytes_;
  std::vector<std::string> categories_;
  Descriptor table_, messages_;
  pid_t child_ = 0;  // 0: it has ended
};

}  // namespace

std::unique_ptr<Source> open_parquet(const std::string& file, std::uint64_t bytes) {
  auto source = std::make_unique<ParquetSource>(file, bytes);
  source->read_categories();
  return source;
}

std::uint64_t without_footer(const std::string& file, std::uint64_t bytes) {
  struct {
    std::uint32_t footer = 0;
    std::array<char, 4> magic{};
  } end;
  std::ifstream stream(file, std::ios::binary);
  stream.seekg(-std::streamoff{sizeof end}, std::ios::end);
  stream.read(reinterpret_cast<char*>(&end), sizeof end);
  if (std::string_view(end.magic) != "PAR1") return bytes;
  return bytes - std::min<std::uint64_t>(bytes, end.footer);
}

}  // namespace starling::data
