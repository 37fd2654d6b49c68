#include "node/data/table_form.h"

#include <algorithm>

#include "node/data/loaders/loaders.h"

namespace starling::data {

std::string TableForm::title(const Variable& variable) const {
  return "column " + (named ? double_quoted(variable.name) : variable.name);
}

std::vector<std::string> TableForm::term_names() const {
  std::vector<std::string> names;
  for (const Variable& variable : variables) {
    const std::string name =
        (named || variable.role == Variable::Role::site ? "" : "column ") + variable.name;
    if (variable.role == Variable::Role::number) names.push_back(name);
    for (std::size_t k = 1; k < variable.levels.size(); ++k)
      names.push_back(name + "[" + variable.levels[k] + "]");
  }
  return names;
}

bool TableForm::only_numbers() const {
  return std::all_of(variables.begin(), variables.end(),
                     [](const Variable& v) { return v.role == Variable::Role::number; });
}

std::vector<std::string> names_in(const std::vector<Variable>& variables) {
  std::vector<std::string> names;
  names.reserve(variables.size());
  for (const Variable& variable : variables) names.push_back(variable.name);
  return names;
}

}  // namespace starling::data
