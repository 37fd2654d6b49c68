#pragma once

#include <Eigen/Core>
#include <algorithm>
#include <array>
#include <cstddef>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "modules.h"

namespace starling::program {

inline constexpr double kNotMeasured = std::numeric_limits<double>::quiet_NaN();

// With fewer, clustered standard errors need a factor and Student's t.
inline constexpr double kFewClusters = 30;

// Sums over the rows of all nodes at the optimum, with the weights of the file.
struct FitTotals {
  double deviance = 0, null_deviance = 0;  // of a Cox model: -2 log partial likelihood
  double log_likelihood = 0;
  double rows = 0, events = 0;  // without weights
  double frequency = 0;         // the weights without the trials
  double pearson = 0;
  double concordance = kNotMeasured, concordance_error = kNotMeasured;
  double clusters = 0;
  // Signs that the standard errors of the model are too small.
  bool has_survey_weights = false, is_overdispersed = false;
};

// How the model of all other nodes predicts the rows of one node.
struct HeldOut {
  enum Outcome { measured, few_rows, few_events, no_fit };
  static constexpr std::size_t kMostGroups = 10;
  // Rows with similar predictions: their number, their mean label and their mean prediction.
  struct Group {
    double rows = 0, observed = 0, predicted = 0;
  };

  double outcome = measured;
  double rows = 0;              // whose prediction the other nodes determine
  double own_intercept = 0;     // 1: they do not determine the intercept, so the node has fitted it
  double score = kNotMeasured;  // AUC, concordance, RMSE, or the accuracy of softmax
  double score_error = kNotMeasured;                        // of AUC and concordance
  double slope = kNotMeasured, slope_error = kNotMeasured;  // of the calibration; 1 is ideal
  std::array<Group, kMostGroups> groups;                    // by prediction; unused ones are empty
};

// How well a model predicts the test rows of all nodes. Means have the weights of the rows.
struct TestFigures {
  double rows = 0, loss = kNotMeasured;
  double accuracy = kNotMeasured, auc = kNotMeasured;  // the second of two classes
  std::vector<double> recall;                          // by class; empty: a regression
  std::vector<std::string> classes;                    // their names, if they are known
  double rmse = kNotMeasured, mae = kNotMeasured, r2 = kNotMeasured;
  double d2 = kNotMeasured;  // the share of the loss of a constant that the model saves
};

// The penalties that a run has compared, the strongest first.
struct PenaltyPath {
  struct Point {
    double l1 = 0, l2 = 0;
    double loss = 0, error = 0;  // the mean over the folds of the held-out loss; its standard error
  };
  std::vector<Point> points;

  const Point& best() const { return *std::ranges::min_element(points, {}, &Point::loss); }
};

// What the sums say about a linear model whose fit has converged. Vectors are directions in x.
struct Findings {
  double value = 0;        // of f, without the l1 term
  double decrement = 0;    // that a further step promises, beyond rounding
  std::string doubt;       // why the coefficients may be wrong; empty: there is no such reason
  Eigen::VectorXd escape;  // along which f falls forever; empty: the optimum is finite
  // Only after Newton's method without a penalty. The sum of r r^T over `roots` inverts the
  // Hessian, except along `flat`, where f does not curve. With robust errors, that sum is the
  // covariance of x itself.
  std::vector<Eigen::VectorXd> roots, flat;
  bool is_sandwich = false;
  // Of a sandwich, in the same form: the inverse Hessian, and the part of it that the residuals
  // cannot show (leverage.h). Empty for a wide model.
  std::vector<Eigen::VectorXd> model_roots, lost_roots;
  std::size_t rank = 0;      // of the Hessian; 0: it was not inverted
  Eigen::VectorXd diagonal;  // of the Hessian, roughly
  std::optional<FitTotals> totals;
  std::vector<HeldOut> held_out;                  // by rank; empty: no validation
  std::vector<Eigen::VectorXd> held_out_escapes;  // the same: `escape` of the fit without that node
};

}  // namespace starling::program
