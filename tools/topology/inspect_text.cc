// The report of `inspect` as text for a reader.
#include <cstdlib>
#include <sstream>

#include "tools/topology/commands.h"

namespace starling::tools {
namespace {

using Json = nlohmann::ordered_json;

constexpr int kReadDigits = 3, kExactDigits = 12;

std::string with_digits(double value, int digits) {
  std::ostringstream out;
  out.precision(digits);
  out << value;
  return out.str();
}

std::string counted(const Json& count, const std::string& noun) {
  return count.dump() + " " + noun + (count == 1 ? "" : "s");
}

// "2 neighbors", or "1 to 3 neighbors".
std::string ranged(const Json& least, const Json& most, const std::string& noun) {
  return (least == most ? "" : least.dump() + " to ") + counted(most, noun);
}

std::string shape(const Json& report) {
  const std::string nodes = counted(report.at("nodes"), "node");
  if (report.contains("schedule"))
    return "The graph of " + nodes + " changes in every round. In one round, a node has at most " +
           counted(report.at("degree_round_max"), "neighbor") + ".\n";
  const std::string links =
      report.contains("arcs")
          ? counted(report.at("arcs"), "one-way link") + ". Each node sends to " +
                ranged(report.at("out_degree_min"), report.at("out_degree_max"), "neighbor")
          : counted(report.at("edges"), "edge") + ". Each node has " +
                ranged(report.at("degree_min"), report.at("degree_max"), "neighbor");
  return "The graph has " + nodes + " and " + links + ".\nIts spectral gap is " +
         with_digits(report.at("spectral_gap").get<double>(), kReadDigits) + ", with the weights " +
         report.at("weights").dump() + ". A larger gap means faster gossip.\n";
}

std::string agreement(const Json& report) {
  if (!report.value("connected", true))
    return "The nodes never agree: all rounds together do not connect them.\n";
  if (const Json exact = report.value("exact_after", Json()); !exact.is_null())
    return "The nodes have the exact mean after " + counted(exact, "gossip step") + ".\n";
  const Json& steps = report.at("steps_to_1e-6");
  const Json& plain = steps.at("plain");
  const Json fast = steps.value("chebyshev", Json());
  const std::string accelerated =
      fast.is_null() ? "" : fast.dump() + " with Chebyshev acceleration";
  if (plain.is_null())
    return "With plain gossip, the nodes agree never or very late." +
           (fast.is_null() ? "" : " The steps to agree within 1e-6 are " + accelerated + ".") +
           "\n";
  return "The nodes agree within 1e-6 after " + counted(plain, "gossip step") +
         (fast.is_null() ? "" : ", or after " + accelerated) + ".\n";
}

}  // namespace

std::string in_words(const Json& report) { return shape(report) + agreement(report); }

Json without_noise(Json value) {
  if (value.is_number_float())
    return std::strtod(with_digits(value.get<double>(), kExactDigits).c_str(), nullptr);
  if (value.is_structured())
    for (Json& part : value) part = without_noise(part);
  return value;
}

}  // namespace starling::tools
