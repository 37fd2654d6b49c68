// Six robots make a map. Each one has measured where it sees its neighbors, with errors of about
// 20 cm. Together they find the positions that fit all measurements best: least squares. No robot
// waits for another one. Each works with the newest message of its neighbors.
//
//   for i in 0 1 2 3 4 5; do build/robots/robots $i examples/robots & done; wait

#include <starling/node.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <fstream>
#include <map>
#include <string>
#include <thread>
#include <vector>

using Point = std::array<double, 2>;  // meters to the east and to the north
constexpr std::size_t kRobots = 6;
constexpr double kStill = 1e-11;  // meters
// A robot is calm for one hop more than its least calm neighbor, until it moves.
constexpr double kCalmHops = 4 * kRobots;

int main(int count, char** arguments) try {
  if (count != 3) {
    std::fputs("usage: robots NUMBER FOLDER\n", stderr);
    return 2;
  }
  const int me = std::stoi(arguments[1]);
  const std::string folder = arguments[2];

  std::map<uint32_t, Point> seen;  // each neighbor, from here
  std::ifstream file(folder + "/measurements.txt");
  int from = 0;
  uint32_t to = 0;
  for (Point offset{}; file >> from >> to >> offset[0] >> offset[1];)
    if (from == me) seen[to] = offset;

  std::vector<double> map(2 * kRobots);
  starling::Node node(folder + "/run.toml", map, {me, "meet"});
  starling::Call without_waiting;
  without_waiting.wait = false;

  Point here{};
  for (double calm = 0;; std::this_thread::sleep_for(std::chrono::milliseconds(1))) {
    std::map<uint32_t, std::vector<double>> messages, newest;
    for (const auto& [other, offset] : seen)  // where I am, where I see you, and how calm I am
      messages[other] = {here[0], here[1], here[0] + offset[0], here[1] + offset[1], calm};
    if (!node.neighbor_values(without_waiting, messages, newest)) return 1;
    if (calm >= kCalmHops) break;
    if (newest.size() < seen.size()) continue;

    Point best{};  // the mean of what all measurements say; robot 0 stays at the origin
    calm = kCalmHops;
    for (const auto& [other, message] : newest) {
      for (std::size_t k = 0; k < 2 && me != 0; ++k)
        best[k] += (message[k] - seen[other][k] + message[2 + k]) / (2.0 * double(seen.size()));
      calm = std::min(calm, message[4] + 1);
    }
    if (std::hypot(best[0] - here[0], best[1] - here[1]) > kStill) calm = 0;
    here = best;
  }

  // Each robot fills in its own place, so the mean of all maps has every place.
  for (std::size_t k = 0; k < 2; ++k) map[2 * std::size_t{node.id()} + k] = kRobots * here[k];
  node.finish(map);
  std::printf("robot %d is %.2f m east and %.2f m north of robot 0\n", me, here[0], here[1]);
} catch (const std::exception& error) {
  std::fprintf(stderr, "%s\n", error.what());
  return 1;
}
