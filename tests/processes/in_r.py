"""Runs a script in R, as an independent oracle."""

import io
import shutil
import subprocess

import pandas as pd

from harness import patience, skip


def table_from_r(script: str, given: pd.DataFrame | None = None) -> pd.DataFrame:
    """The script finds `given` as `rows`, and its last value is the result."""
    if not shutil.which("Rscript"):
        skip("there is no R; run tools/install-deps --slow-tests")
    read = "" if given is None else 'rows <- read.csv(file("stdin"), check.names = FALSE);'
    done = subprocess.run(
        ["Rscript", "-e", f"library(survival); {read} write.csv({{{script}}}, row.names = FALSE)"],
        input="" if given is None else given.to_csv(index=False), capture_output=True, text=True,
        timeout=patience(300), check=False)
    assert done.returncode == 0, done.stderr
    return pd.read_csv(io.StringIO(done.stdout))
