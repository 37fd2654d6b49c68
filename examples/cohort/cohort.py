"""Does a treatment prolong life? Three sites answer together, and no row leaves its site.

    python3 examples/cohort/make_tables.py
    for i in 0 1 2; do python3 examples/cohort/cohort.py $i & done; wait
"""

import pathlib
import sys

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
import starling

me = int(sys.argv[1])
file = ["north.dta", "south.csv", "west.csv"][me]
patients = pd.read_stata(file) if file.endswith(".dta") else pd.read_csv(file)
results = pathlib.Path(f"results-{me}")

# Between real sites: starling.Site(sites="sites.txt")
with starling.Site(pathlib.Path(__file__).with_name("run.toml"), id=me, meet="meet") as site:
    propensity = site.fit("treated ~ age + sex + stage", patients, kind="logistic")
    chance = propensity.predict(patients)
    patients["weight"] = np.where(patients.treated == 1, 1 / chance, 1 / (1 - chance))
    propensity.save(results / "propensity")

    formula = "died ~ treated * sex + bs(age, knots=[63], lower_bound=20, upper_bound=100)"
    for name, rows in (("everybody", patients), ("advanced", patients[patients.stage != "local"])):
        cox = site.fit(formula, rows, kind="cox", time="years", weights="weight", errors="robust",
                       name=name)
        cox.save(results / name)
        if me == 0:
            print(name, cox.table[["hazard_ratio", "ratio_lower", "ratio_upper"]], sep="\n")

    # Kaplan-Meier curves for times that are rounded up to whole years. On a fine grid, the totals
    # would show single patients.
    grid = pd.MultiIndex.from_product([[0, 1], range(1, 7)], names=["treated", "year"])
    year = np.ceil(patients.years).clip(upper=6).rename("year")  # 6 stands for all later years
    own = patients.groupby(["treated", year]).died.agg(deaths="sum", leaving="size")
    counts = site.sum(own.reindex(grid, fill_value=0)).unstack("treated")

at_risk = counts.leaving[::-1].cumsum()[::-1]
survival = (1 - counts.deaths / at_risk).cumprod().loc[:5]
survival.to_csv(results / "survival.csv")
for treated, label in enumerate(["untreated", "treated"]):
    plt.step(range(6), [1, *survival[treated]], where="post", label=label)
plt.gca().set(xlabel="years", ylabel="share alive", ylim=(0, 1.02))
plt.legend()
plt.savefig(results / "survival.svg")
