#include "node/data/event.h"

#include <algorithm>

#include "node/cli/error.h"
#include "node/data/classes.h"
#include "node/data/loaders/loaders.h"

namespace starling::data {

std::optional<Threshold> Threshold::of(const TableOptions& options) {
  std::string text = options.event;
  if (text.find_first_of("<>") != 0 || find_name(options.classes, text)) return {};
  std::erase(text, ' ');
  Threshold threshold;
  threshold.above_ = text[0] == '>';
  threshold.inclusive_ = text.find('=') == 1;
  if (!parse_number(text.substr(threshold.inclusive_ ? 2 : 1), threshold.limit_)) return {};
  return threshold;
}

std::string Threshold::name(bool above, bool inclusive) const {
  return std::string(above ? ">" : "<") + (inclusive ? "= " : " ") + class_name(limit_);
}

void Threshold::classify(Dataset& data) const {
  for (double& label : data.label.writable()) label = holds(label);
  number_classes(data, "event");  // a host may have only one of the two
  for (std::string& text : data.class_names)
    text = text == "1" ? event() : name(!above_, !inclusive_);
}

void put_event_last(std::vector<std::string>& classes, const TableOptions& options) {
  if (options.event.empty() || options.survival) return;
  const auto threshold = Threshold::of(options);
  const auto found = find_name(classes, threshold ? threshold->event() : class_name(options.event));
  if (!found)
    throw ConfigError("shared.objective.event = " + double_quoted(options.event) +
                      ": no row has such a label; the classes are " + double_quoted(classes));
  const auto event = classes.begin() + static_cast<std::ptrdiff_t>(*found);
  std::rotate(event, event + 1, classes.end());
}

void require_two_classes(const Dataset& data, const std::string& kind) {
  const auto& names = data.class_names;
  if (names.size() == 2 || data.label.empty()) return;
  std::string text =
      kind + ": needs data with 2 classes; this data has " + std::to_string(names.size());
  if (const std::string label = label_of(data); !label.empty())
    text += " in " + double_quoted(label);
  text += ": " + double_quoted(names);
  if (names.size() > 2) {
    text += "; use shared.objective.kind = \"softmax\"";
    if (double least = 0; parse_number(names[0], least))
      text += ", or a threshold such as shared.objective.event = \"> " + names[0] + "\"";
  }
  throw ConfigError(text);
}

void note_event(Dataset& data) {
  if (double number = 0; data.class_names.size() == 2 && !parse_number(data.class_names[1], number))
    data.notes.push_back("the event is " + double_quoted(data.class_names[1]) +
                         "; shared.objective.event can choose " +
                         double_quoted(data.class_names[0]));
}

std::string label_of(const Dataset& data) {
  if (!data.label_name.empty() || data.form.variables.empty()) return data.label_name;
  if (data.form.label_field == data.form.fields) return {};
  return "column " + std::to_string(data.form.label_field + 1);
}

}  // namespace starling::data
