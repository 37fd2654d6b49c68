#pragma once

#include "consensus/program/context.h"

namespace starling::descent {

// Compares the penalties of the settings by cross-validation, on exact sums.
//
// The folds run side by side (side_by_side.h), from the strongest penalty to the weakest. Each fit
// begins with the model and the curvature of the one before. It only has to rank its penalty, so a
// large one ends early, and none is checked. The score of a penalty is the mean over the folds of
// their held-out loss, with the weights of the training.
//
// "auto" begins where all coefficients are about 0. It ends when the loss has passed its minimum,
// or no longer falls. Columns in small units only feel a weak penalty, so before those have had
// their turn, the loss must have risen clearly.
//
// The path gets each point as soon as it is measured. Afterwards, x is the mean of the best models
// of the folds.
//
// Errors    SettingsError: a fold has no rows, or no penalty has a finite loss; as GlobalObjective.
template <class Real>
Task<bool> compare_penalties(Context<Real>& self, const ObjectiveSettings& settings,
                             PenaltyPath& path);

}  // namespace starling::descent
