#!/usr/bin/env python3
"""Twelve drifting sensors map a plume. Each knows one spot, and their radios reach 60 m.

Writes their tables, their contacts and errors.svg into the folder `sensors`.
"""

import json
import pathlib
import shutil
import subprocess

import numpy as np
from matplotlib import pyplot

SENSORS, ROWS, FIELD_M, RADIO_M, TICK_S, HOURS = 12, 200, 1000, 60, 10, 12
random = np.random.default_rng(1)
folder = pathlib.Path("sensors")
folder.mkdir(exist_ok=True)
shutil.copy(pathlib.Path(__file__).with_name("run.toml"), folder)

places = random.uniform(0, FIELD_M, (SENSORS, 2))
for id, place in enumerate(places):
    x, y = (place + random.normal(0, 50, (ROWS, 2))).T
    alarm = 3 - ((x - 400) / 150) ** 2 - ((y - 550) / 250) ** 2 + random.logistic(size=ROWS) > 0
    np.savetxt(folder / f"sensor-{id}.csv", np.c_[x, y, x * x, x * y, y * y, alarm], "%.10g", ",",
               header="x,y,xx,xy,yy,alarm", comments="")

headings = random.uniform(0, 2 * np.pi, SENSORS)
with open(folder / "contacts.txt", "w", encoding="ascii") as trace:
    for time in range(0, HOURS * 3600, TICK_S):
        headings += random.normal(0, 0.2, SENSORS)
        places = (places + 1.5 * TICK_S * np.c_[np.cos(headings), np.sin(headings)]) % FIELD_M
        near = np.linalg.norm(places[:, None] - places, axis=2) < RADIO_M
        trace.writelines(f"{time} {a} {b}\n" for a, b in np.argwhere(np.triu(near, 1)))

run = json.loads(subprocess.check_output(
    ["starling", "sim", "--config", folder / "run.toml", "--contacts", folder / "contacts.txt",
     "--latency", "20ms", "--bandwidth", "250kbit", "--curve", "--json"]))
print(f"{run['ending']} after {run['meetings']} meetings, with a gradient norm of "
      f"{run['gradient_norm']:.0e}")

pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "sensors"})
_, axes = pyplot.subplots(figsize=(7, 3.2), layout="constrained")
for id in range(SENSORS):
    seconds, objective = np.array([(point["seconds"], point["objective"])
                                   for point in run["curve"] if point["node"] == id], float).T
    axes.step(seconds / 3600, np.clip(objective - run["objective"], 1e-12, 1e3), where="post", lw=1)
axes.set(yscale="log", xlabel="hours", ylabel="objective above the optimum")
pyplot.savefig(folder / "errors.svg", metadata={"Date": None, "Creator": None})
