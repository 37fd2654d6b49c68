"""What scikit-learn fits to the pooled rows: python3 sklearn_models.py NAME L2 FOLDER

Writes site-0.csv, site-1.csv, site-2.csv, all.csv and new.csv (without labels). Prints
coefficients, predictions for new.csv and the quality on all.csv as JSON.
"""

import csv
import json
import pathlib
import sys
import warnings

import numpy as np
from sklearn import datasets
from sklearn.linear_model import LinearRegression, LogisticRegression, Ridge

name, l2, folder = sys.argv[1], float(sys.argv[2]), pathlib.Path(sys.argv[3])
data = getattr(datasets, f"load_{name.removesuffix('_ridge')}")()
X, y = data.data.copy(), data.target
if name != "iris":  # one value in 50 is missing
    X[np.random.default_rng(1).random(X.shape) < 0.02] = np.nan
classes = getattr(data, "target_names", None)
if classes is not None:  # in alphabetical order, as Starling has them
    classes, y = np.unique(classes[y], return_inverse=True)
labels = [classes[k] for k in y] if classes is not None else [repr(float(v)) for v in y]


def write(path, rows, label):
    with open(folder / path, "w", newline="", encoding="utf-8") as file:
        writer = csv.writer(file)
        writer.writerow([*data.feature_names, "target"][: None if label else -1])
        for k in rows:
            values = ["" if np.isnan(v) else repr(float(v)) for v in X[k]]
            writer.writerow([*values, labels[k]] if label else values)


everything = range(len(X))
for i in range(3):
    write(f"site-{i}.csv", everything[i::3], True)
write("all.csv", everything, True)
write("new.csv", everything[::7], False)

X = np.where(np.isnan(X), np.nanmean(X, axis=0), X)
warnings.simplefilter("ignore")
if classes is None:
    model = Ridge(alpha=l2 * len(X), solver="svd") if l2 else LinearRegression()
    model.fit(X, y)
    fitted = [*model.coef_, model.intercept_]
    figures = {"r2": model.score(X, y)}
    scale = float(np.std(y))
else:
    # Newton's method on standardized columns reaches 1e-10 where raw columns do not. The penalty is
    # that of the raw columns: a column with deviation s gets the weight 1 / s^2.
    mean, deviation = X.mean(axis=0), X.std(axis=0)
    Z = np.column_stack([(X - mean) / deviation, np.ones(len(X))])
    one_hot = np.eye(len(classes))[y]
    ridge = np.append(l2 / deviation**2, 0)
    count = len(classes) if len(classes) > 2 else 1
    model = LogisticRegression(C=1 / (l2 * len(X)), solver="newton-cg", tol=1e-10, max_iter=100)
    model.fit(X, y)  # the starting point, good to about 1e-5
    W = np.vstack([model.coef_.T * deviation[:, None], model.intercept_ + model.coef_ @ mean])
    for _ in range(20):
        scores = Z @ W if count > 1 else np.column_stack([np.zeros(len(Z)), Z @ W])
        P = np.exp(scores - scores.max(axis=1, keepdims=True))
        P /= P.sum(axis=1, keepdims=True)
        D = (P - one_hot)[:, -count:]
        gradient = Z.T @ D / len(Z) + ridge[:, None] * W
        d = Z.shape[1]
        H = np.zeros((d * count, d * count))
        for a in range(count):
            for b in range(count):
                pa, pb = P[:, -count + a], P[:, -count + b]
                weight = pa * ((a == b) - pb)
                H[a * d : a * d + d, b * d : b * d + d] = (Z * weight[:, None]).T @ Z / len(Z)
            H[a * d : a * d + d, a * d : a * d + d] += np.diag(ridge)
        step = np.linalg.lstsq(H, gradient.T.ravel(), rcond=1e-13)[0]
        W = W - step.reshape(count, d).T
    assert np.abs(gradient).max() < 1e-12
    coefficients = (W[:-1] / deviation[:, None]).T
    intercept = W[-1] - coefficients @ mean
    if count > 1:
        intercept -= intercept.mean()
    assert np.abs(coefficients - model.coef_).max() < 1e-2 * np.abs(coefficients).max()
    model.coef_, model.intercept_ = coefficients, intercept
    fitted = [*coefficients.ravel(), *intercept]
    figures = {"accuracy": model.score(X, y)}
    scale = l2
predictions = model.predict(X[::7])
if classes is not None:
    predictions = [str(classes[k]) for k in predictions]
print(json.dumps({"model": list(map(float, fitted)), "predictions": list(predictions),
                  "figures": figures, "scale": scale}))
