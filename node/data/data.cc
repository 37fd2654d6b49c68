#include "node/data/data.h"

#include <algorithm>
#include <filesystem>

#include "consensus/objectives/objective.h"
#include "node/cli/data_parts.h"
#include "node/cli/error.h"
#include "node/cli/invariant.h"
#include "node/data/categories.h"
#include "node/data/classes.h"
#include "node/data/doubts.h"
#include "node/data/event.h"
#include "node/data/loaders/column_source.h"
#include "node/data/loaders/numbers.h"
#include "node/data/loaders/parts.h"
#include "node/data/loaders/records.h"
#include "node/data/row_weights.h"
#include "node/data/similar_names.h"
#include "node/studies/data/disclosure.h"

namespace starling::data {

bool parse_number(std::string_view text, double& number) {
  return take_number(text, number) && text.empty();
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

bool consecutive(std::span<const std::uint64_t> rows) {
  for (std::size_t k = 0; k < rows.size(); ++k)
    if (rows[k] != rows[0] + k) return false;
  return !rows.empty();
}

void refuse_columns(const Parts& parts, const TableOptions& options) {
  const bool names_arrays = parts.format() == Parts::Format::archive;
  if (!names_arrays &&
      (!options.label.empty() || !options.columns.empty() || !options.ignore.empty()))
    parts.fail("is not a table: remove the keys label, columns and ignore");
  for (const auto& [key, absent] :
       {std::pair("ignore", options.ignore.empty()), std::pair("names", options.names.empty()),
        std::pair("missing_codes", options.missing_codes.empty()),
        std::pair("categorical", options.categorical.empty()),
        std::pair("reference", options.reference.empty()),
        std::pair("site_effects", options.site.empty()),
        std::pair("offset", options.offset.empty()),
        std::pair("exposure", options.exposure.empty()), std::pair("time", options.time.empty()),
        std::pair("cluster", options.cluster.empty()), std::pair("trials", options.trials.empty())})
    if (!absent) parts.fail("is not a table: remove the key " + std::string(key));
}

// Only a table can take the keys of its partitions as columns.
void refuse_partitions(const Parts& parts, const TableOptions& options) {
  const Doubt doubt{"partitions", {}};
  if (doubt.is_accepted(options.accept)) return;
  for (const std::string& part : parts.whole().rows)
    if (const Partition keys = partition_of(parts.name(), part); !keys.empty())
      parts.fail("has the column " + double_quoted(keys[0].first) +
                 " in the names of its folders, but is no table: write CSV or Parquet; to fit "
                 "without this column, " +
                 doubt.advice(options.accept));
}

Dataset load_text(Parts& parts, LabelKind kind, const DataStore& store, TableOptions options,
                  const Dataset* trained) {
  const std::string_view start = parts.source().peek();
  const std::string labels = parts.labels();
  const bool one_column =
      trained ? trained->columns - trained->intercept == 1 || !trained->form.only_numbers()
              : !options.needs_label;
  if (parts.source().has_names()) options.header = "true";
  const bool table = parts.source().has_names() || !is_libsvm(start) ||
                     (one_column && start.find(':') == std::string_view::npos);
  if (labels.starts_with(kLabelColumn)) options.label = labels.substr(kLabelColumn.size());
  if (!labels.empty() && !labels.starts_with(kLabelColumn))
    throw ConfigError("labels = " + double_quoted(labels) + ": " + parts.name() +
                      (table ? " is a table, which contains the labels: use label = " +
                                   double_quoted(std::filesystem::path(labels).filename().string())
                             : " is a LIBSVM file, which contains the labels: remove this key"));
  if (parts.source().has_added_columns() && options.label.empty() && options.needs_label &&
      !trained)
    parts.fail("has columns in the names of its folders, so none is the last: set the key `label`");
  if (!trained && parts.source().has_names()) options.categorical.append_range(parts.categories());
  name_stored_columns(parts.source(), options, trained != nullptr);
  if (table) return parse_csv(parts, options, kind, store, trained);
  if (!trained) refuse_columns(parts, options);
  if (!trained) refuse_partitions(parts, options);
  return parse_libsvm(parts, store, trained, options);
}

Dataset parse_parts(Parts& parts, LabelKind kind, const DataStore& store,
                    const TableOptions& options, const Dataset* trained) {
  if (parts.format() == Parts::Format::text) {
    const bool numbers = !options.trials.empty() || (!options.survival && Threshold::of(options));
    return load_text(parts, numbers ? LabelKind::values : kind, store, options, trained);
  }
  if (!trained) refuse_columns(parts, options);
  if (!trained) refuse_partitions(parts, options);
  return parse_arrays(parts, options, store, trained);
}

// Only sparse rows can have more columns than their file shows.
void set_features(const Parts& parts, Dataset& data, std::uint64_t features) {
  const std::string key = "shared.objective.features = " + std::to_string(features);
  if (features > kMaxColumns)
    throw ConfigError(key + ": expected at most " + std::to_string(kMaxColumns));
  if (parts.has_sparse_rows() ? data.columns > features : data.columns != features)
    parts.fail("has " + counted(data.columns, "column") + ", but " + key);
  data.columns = features;
}

// The few rows of one node may fail a check that all rows pass. Returns whether they have passed.
template <class Check>
bool check_or_suspect(Parts& parts, Check check) try {
  check();
  return true;
} catch (const ConfigError&) {
  if (!parts.is_dealt()) throw;
  parts.mark_suspect();
  return false;
}

// Gives the labels the classes of the training data, of the settings, or of the file.
void arrange_classes(Parts& parts, Dataset& data, const TableOptions& options,
                     const Dataset* trained) {
  const std::string& file = parts.name();
  if (data.class_names.empty()) number_classes(data, file);
  if (trained) return set_classes(data, trained->class_names, file);
  std::vector<std::string> names;
  for (const std::string& name : options.classes) names.push_back(class_name(name));
  if (names.empty()) {
    names = data.class_names;
    check_or_suspect(parts, [&] { refuse_targets(names, data.label.size(), file); });
  }
  sort_classes(names, file);
  if (options.classes.empty() && !options.own_rows)
    refuse_similar_names(names, label_of(data), file + ": the label", options);
  if (!options.own_rows) put_event_last(names, options);
  set_classes(data, names, file);
}

// All rows, or an outline.
Dataset describe_rows(Parts& parts, LabelKind kind, const DataStore& store,
                      const TableOptions& options, const Dataset* trained) {
  const std::string& file = parts.name();
  const auto threshold = options.survival ? std::nullopt : Threshold::of(options);
  if (!options.trials.empty()) kind = LabelKind::values;
  Dataset data = parse_parts(parts, kind, store, options, trained);
  if (options.features > 0 && !trained) set_features(parts, data, options.features);
  if (!options.labels) data.label.clear();
  if (threshold) threshold->classify(data);
  if (kind == LabelKind::classes && !data.label.empty())
    arrange_classes(parts, data, options, trained);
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
    if (parts.choice().is_whole())
      refuse_identifiers(data, file, true, options.ignore);  // else parse_csv() has
    TableForm form = data.form;
    settle_levels(form, options, file);
    encode_categories(data, form.variables);
  } else if (parts.is_dealt() && !check_or_suspect(parts, [&] {
               refuse_identifiers(data, file, true, options.ignore);
             })) {
    for (Variable& variable : data.form.variables) variable.declared = variable.has_levels();
  }
  for (std::string& text : data.notes) text = file + ": " + text;
  if (!data.description.empty()) data.description = file + ": " + data.description;
  if (parts.choice().is_outline()) {
    data.row_begin.clear();
    for (std::uint64_t row = 0; row <= parts.choice().passed(); ++row) data.row_begin.push_back(0);
  }
  if (!trained) data.class_weights = options.class_weights;
  if (!trained && !options.weights.empty() && data.form.variables.empty())
    read_weights(parts.files(), options.weights, data);
  data.seal();
  return data;
}

Dataset load_described(Parts parts, LabelKind kind, const DataStore& store,
                       const TableOptions& options, const Dataset* trained) {
  Dataset data = describe_rows(parts, kind, store, options, trained);
  if (parts.is_suspect()) {
    Parts all(parts.whole(), RowChoice::checked());
    TableOptions of_all = options;
    of_all.own_rows &= !parts.is_dealt();
    describe_rows(all, kind, store, of_all, trained);
  }
  return data;
}

Array<double> picked(const Array<double>& all, std::span<const std::uint64_t> rows) {
  Array<double> some(all.store());
  if (!all.empty())
    for (const std::uint64_t row : rows) some.push_back(all[row]);
  return some;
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
  options.accept = split_names("shared.objective.accept", settings.accept);
  require_known_doubts("shared.objective.accept", options.accept);
  options.event = settings.event;
  options.offset = settings.offset;
  options.exposure = settings.exposure;
  options.weights = settings.weights;
  options.class_weights = split_names("shared.objective.class_weights", settings.class_weights);
  options.time = settings.time;
  options.entry = settings.entry;
  options.strata = split_names("shared.objective.strata", settings.strata);
  options.cluster = settings.cluster;
  options.trials = settings.trials;
  options.counts = find_objective(settings.kind)->counts;
  options.survival = find_objective(settings.kind)->survival;
  options.needs_label = settings.kind != "vectors" && settings.kind != "matrix_factorization";
  options.two_classes = find_objective(settings.kind)->has_two_classes();
  options.all_levels = !settings.intercept && settings.scale != "standardize";
  options.features = settings.features;
  options.header = settings.header;
  options.missing = settings.missing;
  return options;
}

Dataset load_rows(const std::string& file, const std::string& labels, LabelKind kind,
                  const DataStore& store, TableOptions options, const Dataset* trained,
                  std::function<void(Dataset)> sink) {
  Parts parts(files_of(file, labels));
  if (sink)
    parts.sink = [&](Dataset block) {
      block.sparse_levels = options.sparse_levels;
      encode_categories(block, std::vector(block.form.variables));
      sink(std::move(block));
    };
  return load_described(std::move(parts), kind, store, options, trained);
}

Dataset load_dataset(const DataFiles& files, LabelKind kind, const DataStore& store,
                     const TableOptions& options) {
  if (const Dataset* const offered = OfferedTable::rows(files.name)) {
    Dataset rows = *offered;
    if (!options.keeps_narrow) rows.widen();
    return rows;
  }
  return load_described(Parts(files), kind, store, options, nullptr);
}

bool has_a_row(const DataFiles& files, const TableOptions& options) try {
  Parts parts(files, RowChoice::first());
  if (parts.format() != Parts::Format::text ||
      (!parts.source().has_names() && is_libsvm(parts.source().peek())))
    return true;
  return parse_parts(parts, LabelKind::classes, {}, options, nullptr).rows() > 0;
} catch (const ConfigError&) {
  return false;  // the reader of all parts names the mistake
}

Dataset load_outline(const DataFiles& files, LabelKind kind, const DataStore& store,
                     const TableOptions& options) {
  return load_described(Parts(files, RowChoice::none()), kind, store, options, nullptr);
}

Dataset load_share(const DataFiles& files, LabelKind kind, const DataStore& store,
                   const TableOptions& options, const Dataset& outline,
                   std::span<const std::uint64_t> rows) {
  require(std::ranges::adjacent_find(rows, std::greater_equal()) == rows.end() &&
              (rows.empty() || rows.back() < outline.rows()),
          "a share has ascending rows of its outline");
  Parts parts(files, RowChoice(outline, rows));
  Dataset values = parse_parts(parts, kind, store, options, nullptr);
  values.sparse_levels = options.sparse_levels;
  if (!options.own_rows) encode_categories(values, outline.form.variables);
  if (values.rows() != rows.size() || values.columns != outline.columns) parts.fail_changed();
  Dataset share = outline;
  share.row_begin = std::move(values.row_begin);
  share.column = std::move(values.column);
  share.value = std::move(values.value);
  share.narrow = std::move(values.narrow);
  share.label = picked(outline.label, rows);
  for (const auto term : Dataset::kRowTerms) share.*term = picked(outline.*term, rows);
  share.seal();
  return share;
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
  result.lost_digits = lost_digits;
  result.mean_weight = mean_weight;
  if (!narrow.empty()) {
    result.mean = mean;
    result.factor = factor;
  }
  if (consecutive(chosen) && chosen.size() == rows()) {
    result.row_begin = row_begin;
    result.column = column;
    result.value = value;
    result.narrow = narrow;
    result.label = label;
    for (const auto term : kRowTerms) result.*term = this->*term;
    return result;
  }
  const bool share = consecutive(chosen) && store().on_disk();
  if (share) {
    const std::uint64_t first = row_begin[chosen.front()];
    const std::uint64_t count = row_begin[chosen.back() + 1] - first;
    if (narrow.empty())
      result.value = value.slice(first, count);
    else
      result.narrow = narrow.slice(first, count);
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
    if (narrow.empty())
      result.value.append(value.data() + begin, count);
    else
      result.narrow.append(narrow.data() + begin, count);
    if (!dense()) result.column.append(column.data() + begin, count);
    if (!label.empty()) result.label.push_back(label[row]);
  }
  result.seal();
  return result;
}

void Dataset::widen() {
  require(narrow.empty() || factor.empty(), "narrow rows are widened before their scaling");
  if (!narrow.empty()) std::ranges::copy(narrow, value.extend(narrow.size()));
  narrow.clear();
}

void Dataset::forget_rows() {
  row_begin.clear();
  column.clear();
  value.clear();
  narrow.clear();
  label.clear();
  for (const auto term : kRowTerms) (this->*term).clear();
}

void Dataset::seal() {
  row_begin.seal();
  column.seal();
  value.seal();
  narrow.seal();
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
  result.fold = or_null(fold);
  result.shift = or_null(shift);
  if (narrow.empty()) return result;
  require(intercept && factor.size() + 1 == columns, "narrow rows have a scaling and an intercept");
  result.value = nullptr;
  result.narrow = narrow.data();
  result.mean = mean.data();
  result.factor = factor.data();
  return result;
}

}  // namespace starling::data
