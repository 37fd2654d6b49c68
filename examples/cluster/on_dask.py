"""Fits a Dask array where its blocks lie, with one node on each worker.

    python3 examples/cluster/on_dask.py [ADDRESS OF A SCHEDULER]

Without an address, it starts three workers on this machine. The nodes meet in the current folder,
which all workers must share.
"""

import collections
import os
import sys
import tempfile
from typing import Any

import dask.array as da
import numpy as np
import starling
from distributed import Client, futures_of, wait
from sklearn import linear_model
from starling.sklearn import LogisticRegression


def fit_on_worker(model: Any, blocks: list[Any], node: int, nodes: int, meet: str) -> Any:
    rows, labels = (np.concatenate(parts) for parts in zip(*blocks))
    with starling.Site(id=node, meet=meet, set={"shared.topology.nodes": nodes}) as site:
        return model.set_params(site=site).fit(rows, labels).set_params(site=None)


def fit(client: Client, model: Any, X: Any, y: Any) -> tuple[Any, int]:
    """Returns the fitted model, and the number of its nodes."""
    X = X.rechunk({1: -1})
    X, y = client.persist([X, y.rechunk(X.chunks[:1])])
    wait([X, y])
    owners, blocks = client.who_has(X), collections.defaultdict(list)
    for rows, labels in zip(*(sorted(futures_of(a), key=lambda f: f.key) for a in (X, y))):
        blocks[owners[rows.key][0]].append((rows, labels))
    with tempfile.TemporaryDirectory(dir=".") as meet:
        fits = [client.submit(fit_on_worker, model, blocks[worker], node, len(blocks),
                              os.path.abspath(meet), workers=worker, pure=False)
                for node, worker in enumerate(blocks)]
        return client.gather(fits)[0], len(fits)


def main() -> None:
    with (Client(sys.argv[1]) if sys.argv[1:] else
          Client(n_workers=3, threads_per_worker=1, dashboard_address=None)) as client:
        random = da.random.default_rng(0)
        X = random.normal(size=(120_000, 20), chunks=(10_000, 20))
        y = X @ np.linspace(-1, 1, 20) + random.logistic(size=len(X), chunks=10_000) > 0
        model, nodes = fit(client, LogisticRegression(C=[0.001, 0.1, 10]), X, y)
        pooled = linear_model.LogisticRegression(C=model.C_, solver="newton-cholesky", tol=1e-12)
        difference = abs(pooled.fit(X.compute(), y.compute()).coef_ - model.coef_).max()
    print(f"{nodes} workers chose C = {model.C_}; scikit-learn differs by {difference:.1e}")


if __name__ == "__main__":
    main()
