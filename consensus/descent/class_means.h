#pragma once

#include "consensus/descent/problem.h"

namespace starling::descent {

// The loss of softmax does not change if a column's coefficient grows equally for all classes.
// Along these class means only l2 curves, so the Hessian is singular or almost so. Newton's method
// therefore solves for the differences between the classes, and moves the means separately.

// The mean of the Hessian's blocks for one class: columns x columns, packed.
Column column_hessian(const Problem& problem, const Column& hessian);

// Adds this much curvature along the class means. With l1 or bounds the means matter, so then only
// along that of the intercepts.
void stiffen_class_means(const Problem& problem, Column& hessian);

// Lets the step take the class means to 0 where l2 applies, and keep the others.
void set_class_means(const Problem& problem, const Iterate& here, Direction& direction);

}  // namespace starling::descent
