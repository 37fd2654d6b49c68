#!/usr/bin/env python3
"""Runs a test script for ctest, which sees only an exit code.

usage: cases.py [--part LABEL] [--parts LABEL,...] [--timing] SCRIPT [ARGUMENT...]

unittest ends with 0 after a skip, and ctest hides the output of a test that passes. Here a script
with a skipped case ends with SKIPPED, unless a case has failed. report.py prints the reasons.

A case with `@label("slow")` belongs to another test of ctest than the rest of its script. --part
chooses the cases with a label, and --parts names all labels for which ctest has such a test.

A busy machine must not make a healthy node dead. So all nodes inherit an endless limit for silence,
which outranks their files, but not --set or set=. A killed node is still dead after the default
grace. Only tests with --timing run with the default limit.

STARLING_TEST_PYTHON names a Python that runs the script instead of this one.
"""

import argparse
import os
import runpy
import sys
import time
import unittest

SKIPPED = 77  # SKIP_RETURN_CODE in tests/CMakeLists.txt
ENDLESS_SILENCE = {"STARLING_LOCAL_SILENCE_LIMIT": "86400"}


def label(name):
    """Moves a case, or all cases of a class, to the test of ctest with this label."""
    def mark(case):
        case.ctest_label = name
        return case
    return mark


def label_of(case):
    method = getattr(case, case._testMethodName)
    return getattr(method, "ctest_label", None) or getattr(case, "ctest_label", None)


def cases_of(suite):
    for test in suite:
        yield from cases_of(test) if isinstance(test, unittest.TestSuite) else [test]


class TimedResult(unittest.TextTestResult):
    """Prints the cost of each case. Processor time includes that of its processes.

    It marks a failed case at once, because a timeout of ctest loses the list at the end.
    """

    def startTest(self, test):
        self.began = time.monotonic(), sum(os.times()[:4])
        self.earlier_faults = len(self.failures) + len(self.errors)
        super().startTest(test)

    def stopTest(self, test):
        super().stopTest(test)
        seconds, processor = time.monotonic() - self.began[0], sum(os.times()[:4]) - self.began[1]
        has_failed = len(self.failures) + len(self.errors) > self.earlier_faults
        self.stream.writeln(f"{seconds:6.1f} s, {processor:6.1f} s of processor time: {test.id()}"
                            + " FAILED" * has_failed)
        self.stream.flush()


def run_script(command, part, parts):
    """Returns the exit code. A script may also skip itself as a whole, by unittest.SkipTest."""
    reasons = []

    class Runner(unittest.TextTestRunner):
        resultclass = TimedResult

        def run(self, test):
            cases = list(cases_of(test))
            if unknown := set(map(label_of, cases)) - {None, *parts}:
                sys.exit(f"no test runs the cases with the labels {sorted(unknown)}: "
                         "add them to PARTS in tests.cmake")
            chosen = [case for case in cases if label_of(case) == part]
            if not chosen:
                sys.exit(f"{command[0]} has no case with the label {part}")
            self.verbosity = 0
            result = super().run(unittest.TestSuite(chosen))
            reasons.extend(reason for _, reason in result.skipped)
            return result

    unittest.runner.TextTestRunner = Runner
    sys.argv = command
    sys.path[0] = os.path.dirname(os.path.realpath(command[0]))
    try:
        runpy.run_path(command[0], run_name="__main__")
    except unittest.SkipTest as skip:
        reasons.append(str(skip))
    except SystemExit as end:
        if end.code:
            raise
    for reason in dict.fromkeys(reasons):
        print(f"SKIPPED: {reason}", file=sys.stderr)
    return SKIPPED if reasons else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--part")
    parser.add_argument("--parts", default="")
    parser.add_argument("--timing", action="store_true")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    given = parser.parse_args()
    if python := os.environ.pop("STARLING_TEST_PYTHON", None):
        os.execv(python, [python, *sys.argv])
    if not given.timing:
        os.environ.update(ENDLESS_SILENCE)
    # Tests start thousands of Pythons. A shim on the PATH, or compiling each module anew, would
    # cost more than many a case.
    # The folder of that Python may have an old compiler and CMake, so those of the build win.
    os.environ["PATH"] = os.pathsep.join([*filter(None, [os.environ.get("STARLING_BUILD_TOOLS")]),
                                          os.path.dirname(sys.executable), *os.get_exec_path()])
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False
    return run_script(given.command, given.part, given.parts.split(","))


if __name__ == "__main__":
    sys.exit(main())
