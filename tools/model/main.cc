// starling-model: applies a trained model to a data file. The subcommands summary, predict and
// evaluate of starling start it.

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstdio>

#include "consensus/kernels/team.h"
#include "node/cli/cli.h"
#include "node/cli/csv_field.h"
#include "node/cli/error.h"
#include "node/data/experiment/core_share.h"
#include "node/data/experiment/trained_model.h"
#include "tools/model/evaluation.h"
#include "tools/model/summary.h"

namespace starling::tools {
namespace {

CliProgram describe() {
  CliProgram program;
  program.name = "starling-model";
  program.usage =
      "starling summary MODEL [--json | --csv]\nstarling predict MODEL DATA "
      "[--probabilities]\nstarling evaluate MODEL DATA [--json]";
  program.summary =
      "Applies a trained model to the rows of a file. predict prints one class or number for each "
      "row;\nfor a Cox model, the risk score. evaluate compares the predictions with the labels of "
      "the file.\nsummary prints the "
      "estimates of a linear model, with standard errors and intervals.";
  program.options = {
      {"labels", "FILE", "labels of an IDX or NPY file; label=COLUMN of a table"},
      {"site", "NAME", "site of all rows, for a model with site effects"},
      {"accept", "DOUBTS", "doubts about DATA that do not apply, as a refusal names them"},
      {"probabilities", "", "predict: print that of the event, or of each of several classes"},
      {"json", "", "summary, evaluate: print JSON"},
      {"csv", "", "summary: print CSV"},
      {"first", "N", "summary: only so many terms, for a report", false, true},
  };
  program.footer =
      "MODEL is the file model.safetensors in the folder of a node.\n"
      "example: starling predict runs/quickstart/node-0/model.safetensors patients.csv";
  return program;
}

void append_number(std::string& text, double number) {
  std::array<char, 32> digits;
  text.append(digits.data(), std::to_chars(digits.begin(), digits.end(), number).ptr);
}

// The line of `predict` for one row.
class LineWriter {
 public:
  LineWriter(const Model& model, bool completes_rows, bool probabilities, bool from_zero)
      : completes_rows_(completes_rows),
        probabilities_(probabilities),
        from_zero_(from_zero),
        first_(model.classes.size() == 2 ? 1 : 0) {
    for (const std::string& name : model.classes) classes_.push_back(spreadsheet_field(name));
  }

  std::size_t first_class() const { return first_; }
  void append_gap(std::string& text) const {
    for (std::size_t k = first_ + 1; probabilities_ && k < classes_.size(); ++k) text += "NA,";
    text += "NA\n";
  }
  void append(std::string& text, std::span<const double> prediction) const {
    if (completes_rows_) {
      append_entries(text, prediction);
    } else if (!classes_.empty() && !probabilities_) {
      text += classes_[most_probable(prediction)];
    } else {
      for (std::size_t k = first_; k < prediction.size(); ++k)
        append_number(k > first_ ? text += ',' : text, prediction[k]);
    }
    text += '\n';
  }

 private:
  // Those that a sparse row lacks, as INDEX:VALUE like its file.
  void append_entries(std::string& text, std::span<const double> prediction) const {
    const char* space = "";
    for (std::size_t j = 0; j < prediction.size(); ++j)
      if (!std::isnan(prediction[j]))
        append_number(text += std::exchange(space, " ") + std::to_string(j + !from_zero_) + ':',
                      prediction[j]);
  }

  const bool completes_rows_, probabilities_, from_zero_;
  const std::size_t first_;  // of two classes, only the event has a probability
  std::vector<std::string> classes_;
};

int predict(Predictions& predictions, const Dataset& rows, const Model& model, bool probabilities) {
  const LineWriter lines(model, predictions.predictor().completes_rows(), probabilities,
                         rows.form.from_zero);
  if (probabilities) {
    std::string names;
    for (std::size_t k = lines.first_class(); k < model.classes.size(); ++k)
      names += (names.empty() ? "" : ", ") + toml_quoted(model.classes[k]);
    std::fprintf(stderr, "note: probabilities of %s\n", names.c_str());
  }
  const std::size_t width = predictions.width();
  std::vector<std::string> texts(Team::size());
  std::uint64_t done = 0;
  for (auto block = predictions.next_block(); !block.empty(); block = predictions.next_block()) {
    const std::size_t count = block.size() / width;
    in_parts(texts.size(), [&](std::size_t part) {
      std::string text = std::move(texts[part]);  // neighbors in the vector share a cache line
      text.clear();
      const std::size_t begin = count * part / texts.size(),
                        end = count * (part + 1) / texts.size();
      auto gap = std::ranges::lower_bound(rows.gaps, done + begin);
      for (std::size_t row = begin; row < end; ++row) {
        for (; gap != rows.gaps.end() && *gap == done + row; ++gap) lines.append_gap(text);
        lines.append(text, block.subspan(row * width, width));
      }
      texts[part] = std::move(text);
    });
    for (const std::string& text : texts) std::fwrite(text.data(), 1, text.size(), stdout);
    done += count;
  }
  std::string last;
  for (auto gaps = std::ranges::count(rows.gaps, done); gaps > 0; --gaps) lines.append_gap(last);
  std::fputs(last.c_str(), stdout);
  return 0;
}

void check_usage(const Arguments& arguments, const std::string& command) {
  const bool summary = command == "summary";
  if (!summary && command != "predict" && command != "evaluate")
    throw ConfigError("expected predict MODEL DATA, evaluate MODEL DATA or summary MODEL");
  if (const std::size_t files = arguments.words().size() - 1; files != (summary ? 1 : 2))
    throw ConfigError(
        command +
        (summary ? ": expected one file, MODEL" : ": expected two files, MODEL and DATA") +
        ", but got " + std::to_string(files));
  const auto allow = [&](const std::string& option, bool allowed, const char* why) {
    if (arguments.has(option) && !allowed) throw ConfigError("--" + option + ": " + why);
  };
  allow("json", command != "predict", "only evaluate and summary print JSON");
  allow("csv", summary && !arguments.has("json"), "only for summary, without --json");
  allow("probabilities", command == "predict", "only for predict");
  allow("labels", !summary, "summary reads no data");
  allow("accept", !summary, "summary reads no data");
  allow("site", !summary, "summary reads no data");
}

int body(const Arguments& arguments) {
  const auto& words = arguments.words();
  const std::string command = words.empty() ? "" : words[0];
  check_usage(arguments, command);
  const Model model = load_model(words[1]);
  if (command != "summary")
    for (const std::string& warning : model.warnings())
      std::fprintf(stderr, "warning: %s\n", warning.c_str());
  if (command == "summary") {
    const Summary summary = summary_of(model, arguments.integer("first", 0, UINT64_MAX));
    if (arguments.has("json"))
      std::puts(summary.dump(2).c_str());
    else if (arguments.has("csv"))
      print_summary_csv(summary);
    else
      print_summary_table(summary);
    return 0;
  }
  const Team team(usable_cores());
  Predictions predictions(model);
  const Predictor& predictor = predictions.predictor();
  if (arguments.has("probabilities") && !predictor.has_probabilities())
    throw ConfigError("--probabilities: this model of " + model.objective + " predicts none");
  const Dataset rows =
      predictor.load(words[2], command == "evaluate", arguments.value("labels").value_or(""),
                     arguments.value("site").value_or(""), arguments.value("accept").value_or(""),
                     [&](const Dataset& block) { predictions.add(block); });
  for (const std::string& note : rows.notes) std::fprintf(stderr, "note: %s\n", note.c_str());
  if (command == "predict")
    return predict(predictions, rows, model, arguments.has("probabilities"));
  if (predictor.completes_rows())
    throw ConfigError("evaluate: a model of " + model.objective + " predicts no labels");
  if (rows.label.empty())
    throw ConfigError(
        printable(words[2]) +
        ": has no labels to compare with; give their column with --labels label=NAME");
  print_evaluation(predictions, rows, model, arguments.has("json"));
  return 0;
}

}  // namespace
}  // namespace starling::tools

int main(int argc, char** argv) {
  using namespace starling::tools;
  return starling::cli::run_program(describe(), argc, argv, body);
}
