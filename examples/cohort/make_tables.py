"""Writes the made-up tables of cohort.py into the current folder."""

import numpy as np
import pandas as pd

random = np.random.default_rng(7)
for file, rows, mean in (("north.dta", 400, 66), ("south.csv", 300, 60), ("west.csv", 250, 63)):
    age = random.normal(mean, 10, rows).clip(25, 95).round().astype("int8")
    sex = random.choice(["female", "male"], rows)
    stage = random.choice(3, rows, p=[0.45, 0.35, 0.2])
    treated = random.logistic(size=rows) < 0.5 * stage - 0.03 * (age - 60) - 0.3
    risk = 0.0008 * (age - 45.0) ** 2 + 0.45 * stage - (0.7 - 0.4 * (sex == "male")) * treated
    death, end = random.exponential(9 / np.exp(risk)), random.uniform(2, 8, rows)
    table = pd.DataFrame({
        "age": age, "sex": sex, "treated": treated.astype("int8"),
        "stage": pd.Categorical.from_codes(stage, ["local", "regional", "distant"]),
        "years": np.minimum(death, end), "died": (death < end).astype("int8")})
    if file.endswith(".dta"):
        table.to_stata(file, write_index=False)
    else:
        table.to_csv(file, index=False)
