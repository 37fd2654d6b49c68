"""starling.minimize without constants, beside SciPy. Each node is a thread of this process."""

import concurrent.futures
import importlib
import sys
import unittest

import numpy as np
from harness import programs, scratch, toml
from scipy import optimize

sys.path.insert(0, str(programs().parent / "python"))
starling = importlib.import_module("starling")


class Minimize(unittest.TestCase):
    def on_three_nodes(self, fun, jac, start, **keys):
        """The nodes add different linear terms, whose mean is 0. Returns one of equal results."""
        folder = scratch(self)
        config = {"shared.topology.nodes": 3, "local.grace": 30.0, **keys}
        (folder / "run.toml").write_text(toml(config), "utf-8")
        self.calls = 0

        def node(i):
            def value(x):
                if i == 0:
                    self.calls += 1
                return fun(x) + (i - 1) * x.sum()

            return starling.minimize(value, start, folder / "run.toml", id=i, meet=folder / "meet",
                                     out=folder / "run", jac=lambda x: jac(x) + (i - 1))

        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            results = list(pool.map(node, range(3)))
        for result in results:
            np.testing.assert_array_equal(result.x, results[0].x)
        return results[0]

    def test_rosenbrock_takes_at_most_twice_the_calls_of_scipy(self):
        for start in ([-1.2, 1.0], [1.3, 0.7, 0.8, 1.9, 1.2], np.zeros(30)):
            peer = optimize.minimize(optimize.rosen, start, (), "L-BFGS-B", optimize.rosen_der)
            found = self.on_three_nodes(optimize.rosen, optimize.rosen_der, start)
            print(f"{len(start)} variables: {self.calls} calls, SciPy {peer.nfev}")
            self.assertTrue(found.success)
            self.assertLessEqual(self.calls, 2 * peer.nfev)
            self.assertTrue(0 < found.nit < self.calls)
            self.assertAlmostEqual(found.fun, 0, delta=1e-11)
            np.testing.assert_allclose(found.x, 1, atol=1e-6)

    def test_bounds_and_float32(self):
        start, upper = np.zeros(4, np.float32), {"shared.objective.upper": 0.5}
        peer = optimize.minimize(optimize.rosen, np.zeros(4), bounds=[(None, 0.5)] * 4, tol=1e-14)
        found = self.on_three_nodes(optimize.rosen, optimize.rosen_der, start, **upper)
        self.assertTrue(found.success)
        np.testing.assert_allclose(found.x, peer.x, atol=1e-4)

    def test_variables_of_very_different_sizes(self):
        units = np.array([1e-3, 1e4])
        found = self.on_three_nodes(lambda x: 1e4 * optimize.rosen(x / units),
                                    lambda x: 1e4 * optimize.rosen_der(x / units) / units,
                                    units * [-1.2, 1])
        self.assertTrue(found.success)
        np.testing.assert_allclose(found.x, units, rtol=1e-5)

    def test_a_function_without_a_minimum_is_an_error(self):
        with self.assertRaisesRegex(RuntimeError, "bounded below"):
            self.on_three_nodes(lambda x: x[0] + x[1] ** 2, lambda x: x * [0, 2] + [1, 0], [1, 1])

    def test_a_budget_is_no_success(self):
        found = self.on_three_nodes(optimize.rosen, optimize.rosen_der, [-1.2, 1.0],
                                    **{"shared.stop.steps": 3})
        self.assertEqual((found.success, found.nit, len(found)), (False, 3, 4))

    def test_a_wrong_or_missing_gradient_is_an_error(self):
        with self.assertRaisesRegex(RuntimeError, "the gradient must belong to its value"):
            self.on_three_nodes(optimize.rosen, lambda x: -optimize.rosen_der(x), [-1.2, 1.0])
        with self.assertRaisesRegex(starling.Refused, "jac = '2-point'"):
            starling.minimize(optimize.rosen, [0, 0], "run.toml", jac="2-point")


if __name__ == "__main__":
    unittest.main()
