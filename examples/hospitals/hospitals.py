"""Four hospitals fit one logistic regression. No patient's data leaves its hospital.

    for i in 0 1 2 3; do python3 examples/hospitals/hospitals.py $i & done; wait
"""

import pathlib
import sys

import numpy as np
import starling
from sklearn.datasets import load_breast_cancer

me = int(sys.argv[1])
hospitals = 4

rows, benign = load_breast_cancer(return_X_y=True)
rows = (rows - rows.mean(0)) / rows.std(0)  # all hospitals use the same units
rows = np.column_stack([rows, np.ones(len(rows))])
rows, signs = rows[me::hospitals], 2 * benign[me::hospitals] - 1  # the patients of this hospital


def loss(x):
    """The loss of scikit-learn for these patients, and a share of its penalty |x|^2 / 2."""
    margins = signs * (rows @ x)
    value = np.logaddexp(0, -margins).sum() + x @ x / 2 / hospitals
    return value, -rows.T @ (signs / (1 + np.exp(margins))) + x / hospitals


config = pathlib.Path(__file__).with_name("run.toml")
best = starling.minimize(loss, np.zeros(rows.shape[1]), config, id=me, meet="meet")

correct = np.mean(signs * (rows @ best.x) > 0)
print(f"hospital {me}: {best.status}, right for {correct:.1%} of {len(rows)} patients")
