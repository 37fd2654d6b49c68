"""Times full gradients on one thread, beside scikit-learn and PyTorch on the same data.

Run as `starling-bench gradient`.
Each program computes value and gradient over all rows at the same x, in double precision. All three
must agree to 1e-9. Starling calls its objective as a node does. scikit-learn uses
LinearModelLoss.loss_gradient and the back propagation of MLPClassifier. PyTorch uses autograd.
Debian's reference BLAS makes those two much slower, so check the library that the output names.

Writes  Markdown tables to stdout.
Exits   with 0 if all gradients agree, with 1 if not or if a library is missing, with 2 on a bad
        option.
"""

import os
import pathlib
import statistics

from command import header, parser_of
from launcher.project import RunError

THREADS = ("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "BLIS_NUM_THREADS")


def parse(words):
    parser = parser_of("gradient", "Times gradients beside scikit-learn and PyTorch.")
    add = parser.add_argument
    add("--data", metavar="DIR", required=True, type=pathlib.Path, help="folder of the data sets")
    add("--only", metavar="WORD", default="", help="only cases with this word in their title")
    add("--passes", metavar="P", type=int, default=5, help="turns of each library (default: 5)")
    add("--repeats", metavar="R", type=int, default=5, help="gradients in a turn (default: 5)")
    return parser.parse_args(words)


def blas():
    """The libraries that numpy and torch have loaded for their matrix products."""
    maps = pathlib.Path("/proc/self/maps").read_text("utf-8").split()
    names = {pathlib.Path(os.path.realpath(word)).name for word in maps if ".so" in word}
    return ", ".join(sorted(name for name in names
                            if name.startswith("lib") and "blas" in name)) or "none"


def measure(case, given, sides):
    """{title: seconds of each gradient}. Errors: RunError if the gradients differ."""
    import numpy as np

    data = sides.arrays(case, given.data)
    made = [side(case, data, given.data, given.bin) for side in sides.SIDES]
    seconds = {side.title: [] for side in made}
    results = {}
    for number in range(given.passes):
        for side in made if number % 2 == 0 else made[::-1]:
            spent, value, gradient = side.run(given.repeats)
            seconds[side.title] += spent
            results[side.title] = value, np.asarray(gradient).ravel()
    value, gradient = results["Starling"]
    for title, (other, theirs) in results.items():
        difference = np.abs(theirs - gradient).max() / np.abs(gradient).max()
        if not (difference < 1e-9 and abs(other / value - 1) < 1e-9):
            raise RunError(f"{case.title}: the gradient of {title} differs by {difference:.1e}")
    return seconds


def row(title, seconds):
    median = {side: statistics.median(one) for side, one in seconds.items()}
    least = {side: min(one) for side, one in seconds.items()}
    others = ("scikit-learn", "PyTorch")
    cells = [f"{one * 1e3:.3g}" for one in median.values()]
    cells += [f"{median[side] / median['Starling']:.2f}" for side in others]
    cells.append("; ".join(f"{least[side] / least['Starling']:.2f}" for side in others))
    return f"| {title} | {' | '.join(cells)} |"


def run(words):
    given = parse(words)
    for name in THREADS:  # numpy reads these when it is loaded
        os.environ[name] = "1"
    try:
        import gradient_sides as sides
        import torch  # noqa: F401
    except ImportError as error:
        raise RunError(f"{error} (tools/install-deps --benchmarks)") from None
    print(f"{header()}; BLAS of numpy and torch: {blas()}\n")
    print("| gradient | " + " | ".join(f"{side.title}, ms" for side in sides.SIDES)
          + " | scikit-learn / Starling | PyTorch / Starling | ratios of the minima |")
    print("|---|" + "---:|" * (len(sides.SIDES) + 3))
    for case in sides.CASES:
        if given.only in case.title:
            print(row(case.title, measure(case, given, sides)), flush=True)
    return 0
