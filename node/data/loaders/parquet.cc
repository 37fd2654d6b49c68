// Debian 12 has no library for Parquet, and Arrow is too large to become a part of every node. So
// pyarrow reads the file in a child process, which passes its columns on in blocks of rows.
//
// A request is a path or nothing, and then a byte 0. A path opens that file, and nothing asks for
// its next block. An answer is a number of 8 bytes with the size of a JSON object, and that object:
//
//   to a path     columns: a name and the length of its lists, or 0; categories: names
//   to nothing    rows: 0 at the end; levels: for each column their number and bytes, or null
//   to either     error
//
// Behind a block, each column has its values as doubles. With levels, these are positions, and
// 64-bit offsets and the texts follow.

#include "node/data/loaders/parquet.h"

#include <algorithm>
#include <array>
#include <fstream>
#include <nlohmann/json.hpp>

#include "node/data/loaders/column_source.h"
#include "node/data/loaders/python_child.h"
#include "node/data/loaders/records.h"

namespace starling::data {
namespace {

// pyarrow would import pandas and NumPy, which take longer than it does. Its versions before 18
// need NumPy, so the script then starts again.
constexpr const char* kScript = R"(
import sys
sys.path = [folder for folder in sys.path if folder not in ("", ".")]
import itertools, json, os, signal, struct

SPARED = sys.argv[1:] or ["pandas", "numpy"]

class Spare:
    def find_spec(name, *_):
        if name in SPARED:
            raise ImportError(name)

sys.meta_path.insert(0, Spare)
signal.signal(signal.SIGINT, signal.SIG_IGN)
os.environ["OPENBLAS_NUM_THREADS"] = "1"
requests, out = open(0, "rb", closefd=False), open(0, "wb", closefd=False)
NAN, VALUES = float("nan"), 2**19

try:
    import pyarrow
except ImportError:
    if "numpy" in SPARED:
        os.execv(sys.executable, [*sys.orig_argv, "pandas"])

class Refusal(Exception):
    pass

def answer(content, buffers=()):
    text = json.dumps(content).encode()
    out.writelines([struct.pack("<Q", len(text)), text, *buffers])
    out.flush()

def doubles(column):
    column = column.cast(pa.float64())
    column = column.fill_null(NAN) if column.null_count else column
    return column.buffers()[1].slice(8 * column.offset, 8 * len(column)) if len(column) else b""

def is_number(kind):
    return pa.types.is_integer(kind) or pa.types.is_floating(kind)

def with_levels(positions, levels):
    levels = pa.concat_arrays([levels.cast(pa.large_string()).fill_null("NA")])
    _, offsets, texts = levels.buffers()
    offsets = offsets.slice(0, 8 * len(levels) + 8) if len(levels) else bytes(8)
    size, = struct.unpack("<q", offsets[-8:])
    return [len(levels), size], [positions, offsets, texts.slice(0, size) if size else b""]

def nested(count):
    return with_levels(bytes(8 * count), pa.array(["#NESTED!"]))

def lists(column, length):
    if set(pc.list_value_length(column).unique().drop_null().to_pylist()) - {length}:
        return nested(len(column) * length)
    values, size = memoryview(doubles(column.flatten())), 8 * length
    if not column.null_count:
        return None, [values]
    rows = (values[first:first + size] for first in itertools.count(0, size))
    return None, [next(rows) if valid else struct.pack("<d", NAN) * length
                  for valid in column.is_valid().to_pylist()]

def encoded(column, length, of_pandas):
    if length:
        return lists(column, length)
    if pa.types.is_dictionary(column.type):
        if "string" in str(column.type.value_type) and len(column.dictionary) <= len(column):
            return with_levels(doubles(column.indices), column.dictionary)
        column = column.dictionary_decode()
    kind = str(column.type)
    if (pa.types.is_nested(column.type) or "binary" in kind or of_pandas.startswith("period")
            or kind.startswith(("extension", "duration"))):
        return nested(len(column))
    if is_number(column.type):
        try:
            return None, [doubles(column)]
        except pa.ArrowInvalid:  # an identifier with more digits than a double has
            pass
    column = column.cast(pa.large_string()).dictionary_encode()
    return with_levels(doubles(column.indices), column.dictionary)

def delta_table(file):
    try:
        import deltalake
    except ImportError:
        raise Refusal(f"is a Delta table, which needs `pip install deltalake` in {sys.executable}")
    delta = deltalake.DeltaTable(file)
    table = delta.to_pyarrow_dataset()
    parts = sorted(table.get_fragments(), key=lambda part: part.path)  # one order on all nodes
    # The rows are sorted by the keys of the partitions, so the first ones do not show their kind.
    return table.schema, delta.metadata().partition_columns, lambda rows, names=None: (
        batch for part in parts for batch in part.to_batches(
            schema=table.schema, columns=names, batch_size=rows, use_threads=False))

def parquet_table(file):
    first = pq.ParquetFile(pa.OSFile(file))
    texts = [field.name for field in first.schema_arrow if pa.types.is_string(field.type)
             or pa.types.is_large_string(field.type)]
    table = pq.ParquetFile(pa.OSFile(file), metadata=first.metadata, read_dictionary=texts,
                           page_checksum_verification=True, buffer_size=1 << 16)
    return first.schema_arrow, [], lambda rows, names=None: table.iter_batches(
        rows, columns=names, use_threads=False)

lengths = {}  # by the names of all columns, so that the parts of a table agree

def length_of_lists(field, batches, names):
    """0 unless the column has equally long lists of numbers; None if no row shows that."""
    is_list = str(field.type).partition("<")[0].endswith("list")
    if not (is_list and is_number(field.type.value_type)):
        return 0
    if pa.types.is_fixed_size_list(field.type):
        return field.type.list_size
    for batch in () if (names, field.name) in lengths else batches(1024, [field.name]):
        if found := pc.list_value_length(batch.column(0)).unique().drop_null().to_pylist():
            lengths[names, field.name] = found[0] if len(found) == 1 else 0
            break
    return lengths.get((names, field.name))

def answers(file):
    global pa, pc, pq
    try:
        import pyarrow as pa, pyarrow.compute as pc, pyarrow.parquet as pq
        if int(pa.__version__.split(".")[0]) < 13:
            raise ImportError("found " + pa.__version__)
    except ImportError as error:
        raise Refusal(f"is Parquet, which needs pyarrow 13 or newer in {sys.executable} ({error}): "
                      "run `pip install pyarrow`, or name another Python in STARLING_PYTHON")
    schema, keys, batches = (delta_table if os.path.isdir(file) else parquet_table)(file)
    names, pandas = tuple(schema.names), schema.pandas_metadata or {}
    index = pandas.get("index_columns", [])
    unnamed = ("__index_level_", "__null_dask_index__")
    order = [j for j, name in enumerate(names) if not name.startswith(unnamed)]
    if (pandas.get("creator") or {}).get("library") == "fastparquet" and index == ["index"]:
        order.remove(names.index("index"))
    # pandas stores its index last, where it would pass for the label.
    order.sort(key=lambda j: names[j] not in index)
    declared = {column.get("field_name"): column for column in pandas.get("columns", [])}
    declared = [declared.get(name, {}) for name in names]
    sizes = [length_of_lists(field, batches, names) for field in schema]
    if None in sizes and not any(batch.num_rows for batch in batches(1)):
        order = []  # an empty part, whose names would not be those of the others
    yield {"columns": [[names[j], sizes[j] or 0] for j in order],
           "categories": [names[j] for j in order if not sizes[j] and (
               names[j] in keys if "string" in str(schema.types[j])
               else declared[j].get("pandas_type") == "categorical")]}, []
    for batch in batches(VALUES // sum(size or 1 for size in sizes) + 64):
        if batch.num_rows:
            columns = [encoded(batch.column(j), sizes[j], declared[j].get("numpy_type") or "")
                       for j in order]
            yield ({"rows": batch.num_rows, "levels": [levels for levels, _ in columns]},
                   [buffer for _, buffers in columns for buffer in buffers])

def following(table):
    try:
        return next(table, ({"rows": 0}, []))
    except Exception as error:
        text = f"pyarrow cannot read this Parquet file: {error or type(error).__name__}"
        text = " ".join((str(error) if isinstance(error, Refusal) else text).split())
        return {"error": text[:400].encode(errors="replace").decode()}, []

while True:
    request = b"".join(iter(lambda: requests.read(1) or os._exit(0), b"\0"))
    if request:
        table = answers(os.fsdecode(request))
        ready = following(table)
    answer(*ready)
    ready = following(table)  # while the reader works on the last one
)";

class ParquetSource final : public ColumnSource {
 public:
  ParquetSource(const std::string& file, std::uint64_t bytes) : ColumnSource(file), bytes_(bytes) {
    try {
      if (idle_->children.empty())
        idle_->children.push_back(std::make_unique<PythonChild>(kScript));
    } catch (const PythonChild::NoStart& error) {
      fail(std::string("is Parquet, which needs Python and `pip install pyarrow`, but ") +
           error.what() + ": name a Python in STARLING_PYTHON");
    }
    child_ = std::move(idle_->children.back());
    idle_->children.pop_back();
    const nlohmann::json table = ask(file);
    for (const auto& column : table.at("columns")) columns_.push_back({column[0], column[1]});
    categories_ = table.at("categories");
    is_between_answers_ = true;
  }
  ~ParquetSource() override { release_child(); }

  bool has_names() const override { return true; }
  std::vector<std::string> categories() const override { return categories_; }
  std::vector<StoredColumn> stored_columns() const override { return columns_; }

 private:
  struct Values {
    std::vector<double> numbers;
    std::string texts;
  };

  std::vector<std::string> names() const override { return names_of_fields(columns_); }

  void release_child() {
    if (child_ && is_between_answers_) idle_->children.push_back(std::move(child_));
  }

  template <class Container>
  void receive(Container& target, std::size_t size) try {
    constexpr std::size_t kBytesPerByteOfText = 4;  // of a short number
    received_ += size * sizeof target[0];
    refuse_expansion(*this, bytes_, received_ / kBytesPerByteOfText);
    target.resize(size);
    child_->receive(std::as_writable_bytes(std::span(target)));
    count_as_read(size * sizeof target[0]);
  } catch (const PythonChild::Ended& how) {
    fail(std::string("pyarrow has ended before the end of this Parquet file, ") + how.what());
  }

  nlohmann::json ask(const std::string& request) {
    is_between_answers_ = false;
    child_->send(request + '\0');
    std::vector<std::uint64_t> size;
    std::string text;
    receive(size, 1);
    receive(text, size[0]);
    nlohmann::json answer = nlohmann::json::parse(text);
    if (answer.contains("error")) fail(answer["error"]);
    return answer;
  }

  std::vector<std::string_view> receive_levels(const nlohmann::json& sizes, std::string& texts) {
    std::vector<std::uint64_t> offsets;
    receive(offsets, sizes[0].get<std::size_t>() + 1);
    receive(texts, sizes[1]);
    std::vector<std::string_view> levels;
    for (std::size_t k = 1; k < offsets.size(); ++k)
      levels.push_back(
          trimmed(std::string_view(texts).substr(offsets[k - 1], offsets[k] - offsets[k - 1])));
    return levels;
  }

  bool next_block(Block& block) override {
    const nlohmann::json answer = ask("");
    const std::uint64_t rows = answer.at("rows");
    values_.resize(columns_.size());
    if (rows > 0) block = {rows, {}};
    for (std::size_t j = 0; rows > 0 && j < columns_.size(); ++j) {
      const std::size_t width = std::max<std::size_t>(columns_[j].list_length, 1);
      receive(values_[j].numbers, rows * width);
      Column column{values_[j].numbers.data(), width, !answer.at("levels")[j].is_null()};
      if (column.has_levels) column.levels = receive_levels(answer["levels"][j], values_[j].texts);
      for (std::size_t k = 0; k < width; ++k, ++column.values) block.columns.push_back(column);
    }
    is_between_answers_ = true;
    if (rows == 0) release_child();
    return rows > 0;
  }

  const std::uint64_t bytes_;
  std::uint64_t received_ = 0;
  const std::shared_ptr<IdleChildren> idle_ = IdleChildren::of_this_thread();
  std::unique_ptr<PythonChild> child_;
  bool is_between_answers_ = false;  // so the child can serve another file
  std::vector<StoredColumn> columns_;
  std::vector<std::string> categories_;
  std::vector<Values> values_;  // of the present block
};

}  // namespace

std::unique_ptr<Source> open_parquet(const std::string& file, std::uint64_t bytes) {
  return std::make_unique<ParquetSource>(file, bytes);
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
