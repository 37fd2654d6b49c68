// Six robots make a map. Each one has measured where it sees its neighbors, with errors of about
// 20 cm. Together they find the positions that fit all measurements best: least squares.
//
//   for i in 0 1 2 3 4 5; do build/robots/robots $i examples/robots & done; wait

#include <starling/node.h>

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <string>
#include <vector>

// Robot `from` sees robot `to` this many meters to the east and to the north.
struct Measurement {
  int from, to;
  double offset[2];
};

int main(int count, char** arguments) {
  if (count != 3) {
    std::fputs("usage: robots NUMBER FOLDER\n", stderr);
    return 2;
  }
  const int me = std::stoi(arguments[1]);
  const std::string folder = arguments[2];

  std::vector<Measurement> mine;
  std::ifstream file(folder + "/measurements.txt");
  for (Measurement m; file >> m.from >> m.to >> m.offset[0] >> m.offset[1];)
    if (m.from == me) mine.push_back(m);

  // x has the east and north coordinates of all robots.
  std::vector<double> x(2 * 6);
  const auto squared_errors = [&](const double* x, double* gradient) {
    double sum = 0;
    std::fill_n(gradient, 2 * 6, 0.0);
    for (const Measurement& m : mine)
      for (int k = 0; k < 2; ++k) {
        const double error = x[2 * m.to + k] - x[2 * m.from + k] - m.offset[k];
        sum += error * error / 2;
        gradient[2 * m.to + k] += error;
        gradient[2 * m.from + k] -= error;
      }
    return sum;
  };
  x = starling::minimize(folder + "/run.toml", x, squared_errors, {me, "meet"}).x;

  std::printf("robot %d is %.2f m east and %.2f m north of robot 0\n", me, x[2 * me] - x[0],
              x[2 * me + 1] - x[1]);
}
