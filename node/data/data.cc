#include "node/data/data.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <filesystem>

#include "consensus/objectives/objective.h"
#include "node/cli/error.h"
#include "node/data/categories.h"
#include "node/data/classes.h"
#include "node/data/disclosure.h"
#include "node/data/event.h"
#include "node/data/loaders/records.h"
#include "topology/text.h"

namespace starling::data {

bool parse_number(std::string_view text, double& number) {
  if (text.starts_with('+')) text.remove_prefix(1);
  if (text.starts_with('+')) return false;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() && std::isfinite(number);
}

std::string in_quotes(std::string_view text) {
  constexpr std::size_t kMost = 40;
  const bool utf8 = is_utf8(text);
  std::string result = "'";
  for (const char c : text) {
    const bool begins = (c & 0xC0) != 0x80;  // a character, so none is cut
    if (result.size() > kMost && begins) return result + "...'";
    result += (c >= ' ' && c <= '~') || (utf8 && (c & 0x80) != 0) ? c : '?';
  }
  return result + "'";
}

std::string double_quoted(std::string_view name) { return "\"" + printable(name) + "\""; }

std::string double_quoted(const std::vector<std::string>& names) {
  constexpr std::size_t kMost = 10;
  std::string list;
  for (std::size_t k = 0; k < std::min(names.size(), kMost); ++k)
    list += (k == 0 ? "" : ", ") + double_quoted(names[k]);
  return list + (names.size() > kMost ? ", ..." : "");
}

std::string counted(std::uint64_t number, std::string_view what) {
  return std::to_string(number) + " " + std::string(what) +
         (number == 1           ? ""
          : what.ends_with('s') ? "es"
                                : "s");
}

std::string too_many(const DataStore& store) {
  const std::string most = "more than " + std::to_string(store.max_values()) + " values";
  return store.on_disk() ? most
                         : most + ": local.data_store = \"DIR\" takes up to " +
                               std::to_string(kMaxStoredValues);
}

Dataset dense_rows(Array<double> values, std::uint64_t columns) {
  Dataset data(values.store());
  data.columns = columns;
  for (std::uint64_t begin = 0; begin <= values.size(); begin += columns)
    data.row_begin.push_back(begin);
  data.value = std::move(values);
  return data;
}

namespace {

Array<double> load_labels(const std::string& file, const DataStore& store) {
  const auto source = Source::open(file);
  if (is_npy(source->peek())) return parse_npy_labels(*source, store);
  if (is_idx(source->peek())) return parse_idx_labels(*source, store);
  source->fail("a label file must be IDX or NPY");
}

// IDX and NPY have their labels in a second file.
Dataset load_binary(Source& source, const std::string& labels, const DataStore& store) {
  const bool npy = is_npy(source.peek());
  Dataset data = npy ? parse_npy(source, store) : parse_idx(source, store);
  if (labels.empty()) {
    if (!npy) source.fail("an IDX file of images needs a label file: set labels");
    return data;
  }
  data.label = load_labels(labels, store);
  if (data.label.size() != data.rows())
    throw ConfigError(labels + ": " + std::to_string(data.label.size()) + " labels for " +
                      std::to_string(data.rows()) + " rows of " + source.name());
  return data;
}

bool consecutive(std::span<const std::uint64_t> rows) {
  for (std::size_t k = 0; k < rows.size(); ++k)
    if (rows[k] != rows[0] + k) return false;
  return !rows.empty();
}

void refuse_columns(const Source& source, const TableOptions& options) {
  if (!options.label.empty() || !options.columns.empty() || !options.ignore.empty())
    source.fail("is not a table: remove the keys label, columns and ignore");
  for (const auto& [key, absent] :
       {std::pair("names", options.names.empty()),
        std::pair("missing_codes", options.missing_codes.empty()),
        std::pair("categorical", options.categorical.empty()),
        std::pair("reference", options.reference.empty()),
        std::pair("site_effects", options.site.empty()),
        std::pair("offset", options.offset.empty()),
        std::pair("exposure", options.exposure.empty()),
        std::pair("weights", options.weights.empty()), std::pair("time", options.time.empty()),
        std::pair("cluster", options.cluster.empty()), std::pair("trials", options.trials.empty())})
    if (!absent) source.fail("is not a table: remove the key " + std::string(key));
}

// LIBSVM has "index:value" behind the label, or only labels. Any other text is a table.
bool is_libsvm(std::string_view start) {
  while (!start.empty()) {
    std::string_view line = next_line(start);
    line = line.substr(0, line.find('#'));
    const bool separated = line.find_first_of(",;|") != std::string_view::npos;
    const auto label = next_word(line);
    if (separated && label.find_first_not_of("0123456789,") == label.npos &&
        line.find_first_not_of("0123456789.e+-: \r") == line.npos && !label.ends_with(',') &&
        std::ranges::count(line, ':') > 1 &&
        std::ranges::count(line, ':') == std::ranges::count(line, ' '))
      return true;  // with several labels, which the parser explains
    if (double number = 0; !label.empty() && !parse_number(label, number) &&
                           start.substr(0, start.find(':')).find_first_of(",;|") != start.npos)
      return false;  // a title, perhaps with a time of day
    const auto pair = next_word(line);
    if (separated || !pair.empty()) return !separated && pair.find(':') != std::string_view::npos;
  }
  return true;
}

Dataset load_text(Source& source, const std::string& labels, LabelKind kind, const DataStore& store,
                  TableOptions options, const Dataset* trained) {
  constexpr std::string_view kLabel = "label=", kByteOrderMark = "\xEF\xBB\xBF";
  char mark[kByteOrderMark.size()];  // Excel writes one
  if (source.peek().starts_with(kByteOrderMark)) source.read(mark, sizeof mark);
  const bool one_column =
      trained ? trained->columns - trained->intercept == 1 || !trained->form.only_numbers()
              : !options.needs_label;
  const bool table = !is_libsvm(source.peek()) ||
                     (one_column && source.peek().find(':') == std::string_view::npos);
  if (labels.starts_with(kLabel)) options.label = labels.substr(kLabel.size());
  if (!labels.empty() && !labels.starts_with(kLabel))
    throw ConfigError("labels = " + double_quoted(labels) + ": " + source.name() +
                      (table ? " is a table, which contains the labels: use label = " +
                                   double_quoted(std::filesystem::path(labels).filename().string())
                             : " is a LIBSVM file, which contains the labels: remove this key"));
  if (table) return parse_csv(source, options, kind, store, trained);
  if (!trained) refuse_columns(source, options);
  return parse_libsvm(source, store, trained);
}

// Only sparse rows can have more columns than their file shows.
void set_features(const Source& source, Dataset& data, std::uint64_t features) {
  const std::string key = "shared.objective.features = " + std::to_string(features);
  if (features > kMaxColumns)
    throw ConfigError(key + ": expected at most " + std::to_string(kMaxColumns));
  if (data.dense() ? data.columns != features : data.columns > features)
    source.fail("has " + counted(data.columns, "column") + ", but " + key);
  data.columns = features;
}

// Gives the labels the classes of the training data, of the settings, or of the file.
void arrange_classes(const std::string& file, Dataset& data, const TableOptions& options,
                     const Dataset* trained) {
  if (data.class_names.empty()) number_classes(data, file);
  if (trained) return set_classes(data, trained->class_names, file);
  std::vector<std::string> names;
  for (const std::string& name : options.classes) names.push_back(class_name(name));
  if (names.empty()) {
    names = data.class_names;
    refuse_targets(names, data.rows(), file);
  }
  sort_classes(names, file);
  if (!options.own_rows) put_event_last(names, options);
  set_classes(data, names, file);
}

}  // namespace

TableOptions table_options(const program::ObjectiveSettings& settings) {
  TableOptions options;
  options.label = settings.label;
  options.columns = split_names("shared.objective.columns", settings.columns);
  options.ignore = split_names("shared.objective.ignore", settings.ignore);
  options.classes = split_names("shared.objective.classes", settings.classes);
  options.names = split_names("shared.objective.names", settings.names);
  options.missing_codes = split_names("shared.objective.missing_codes", settings.missing_codes);
  options.categorical = split_names("shared.objective.categorical", settings.categorical);
  options.reference = split_names("shared.objective.reference", settings.reference);
  options.event = settings.event;
  options.offset = settings.offset;
  options.exposure = settings.exposure;
  options.weights = settings.weights;
  options.time = settings.time;
  options.entry = settings.entry;
  options.strata = split_names("shared.objective.strata", settings.strata);
  options.cluster = settings.cluster;
  options.trials = settings.trials;
  options.counts = find_objective(settings.kind)->counts;
  options.survival = find_objective(settings.kind)->survival;
  options.needs_label = settings.kind != "vectors" && settings.kind != "matrix_factorization";
  options.two_classes = settings.kind == "logistic";
  options.all_levels = !settings.intercept && settings.scale != "standardize";
  options.features = settings.features;
  options.header = settings.header;
  options.missing = settings.missing;
  return options;
}

Dataset load_rows(const std::string& file, const std::string& labels, LabelKind kind,
                  const DataStore& store, TableOptions options, const Dataset* trained) {
  const auto source = Source::open(file);
  if (source->peek().empty()) source->fail("is empty");
  const bool binary = is_npy(source->peek()) || is_idx(source->peek());
  if (const auto format = foreign_format(source->peek()); !binary && !format.empty())
    source->fail(format);
  if (binary && !trained) refuse_columns(*source, options);
  const auto threshold = options.survival ? std::nullopt : Threshold::of(options);
  if (!options.trials.empty()) kind = LabelKind::values;
  Dataset data = binary ? load_binary(*source, labels, store)
                        : load_text(*source, labels, threshold ? LabelKind::values : kind, store,
                                    options, trained);
  if (options.features > 0 && !trained) set_features(*source, data, options.features);
  if (!options.labels) data.label.clear();
  if (threshold) threshold->classify(data);
  if (kind == LabelKind::classes && !data.label.empty())
    arrange_classes(file, data, options, trained);
  if (!options.trials.empty()) {
    data.class_names = {"failure", "success"};
    data.classes = data.class_names.size();
  }
  if (options.counts) data.label_kind = Dataset::Label::count;
  if (options.survival) data.label_kind = Dataset::Label::event;
  data.sparse_levels = options.sparse_levels;
  if (trained) {
    encode_categories(data, std::vector(data.form.variables));
  } else if (!options.own_rows) {
    refuse_identifiers(data, file, true);
    TableForm form = data.form;
    settle_levels(form, options, file);
    encode_categories(data, form.variables);
  }
  for (std::string& text : data.notes) text = source->name() + ": " + text;
  if (!data.description.empty()) data.description = source->name() + ": " + data.description;
  data.seal();
  return data;
}

Dataset load_dataset(const std::string& file, const std::string& labels, LabelKind kind,
                     const DataStore& store, const TableOptions& options) {
  return load_rows(file, labels, kind, store, options, nullptr);
}

Dataset Dataset::subset(std::span<const std::uint64_t> chosen) const {
  Dataset result(store());
  result.columns = columns;
  result.classes = classes;
  result.class_names = class_names;
  result.intercept = intercept;
  result.penalty = penalty;
  result.shift = shift;
  result.mean_weight = mean_weight;
  const bool share = consecutive(chosen) && (store().on_disk() || chosen.size() == rows());
  if (share) {
    const std::uint64_t first = row_begin[chosen.front()];
    const std::uint64_t count = row_begin[chosen.back() + 1] - first;
    result.value = value.slice(first, count);
    if (!dense()) result.column = column.slice(first, count);
    if (!label.empty()) result.label = label.slice(chosen.front(), chosen.size());
  }
  std::uint64_t reached = 0;
  result.row_begin.push_back(0);
  for (const std::uint64_t row : chosen) {
    const std::uint64_t begin = row_begin[row], count = row_begin[row + 1] - begin;
    result.row_begin.push_back(reached += count);
    for (const auto term : kRowTerms)
      if (!(this->*term).empty()) (result.*term).push_back((this->*term)[row]);
    if (share) continue;
    result.value.append(value.data() + begin, count);
    if (!dense()) result.column.append(column.data() + begin, count);
    if (!label.empty()) result.label.push_back(label[row]);
  }
  result.seal();
  return result;
}

void Dataset::forget_rows() {
  row_begin.clear();
  column.clear();
  value.clear();
  label.clear();
  for (const auto term : kRowTerms) (this->*term).clear();
}

void Dataset::seal() {
  row_begin.seal();
  column.seal();
  value.seal();
  label.seal();
  for (const auto term : kRowTerms) (this->*term).seal();
}

starling_data Dataset::view() const {
  static constexpr std::uint32_t kNoColumn = 0;  // a null `column` would mean dense rows
  static constexpr double kNoEntry = 0;
  starling_data result{};
  result.rows = rows();
  result.columns = columns;
  result.classes = classes;
  result.row_begin = row_begin.data();
  result.column = dense() ? nullptr : column.empty() ? &kNoColumn : column.data();
  result.value = value.empty() ? &kNoEntry : value.data();
  const auto or_null = [](const auto& values) { return values.empty() ? nullptr : values.data(); };
  result.label = or_null(label);
  result.penalty = or_null(penalty);
  result.offset = or_null(offset);
  result.weight = or_null(weight);
  result.weight_unit = mean_weight;
  result.time = or_null(time);
  result.entry = or_null(entry);
  result.stratum = or_null(stratum);
  result.cluster = or_null(cluster);
  result.trials = or_null(trials);
  result.shift = or_null(shift);
  return result;
}

}  // namespace starling::data
