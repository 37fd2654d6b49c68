#!/usr/bin/env python3
"""Mixing a 16-bit model loses no progress to rounding, and exact means still give equal bits."""

import copy
import unittest
from unittest import mock

import torch_environment

torch_environment.enter()

import torch  # noqa: E402 (in the Python that has torch)
from starling._torch.tensors import rounding  # noqa: E402
from starling._torch.tensors.flat import Flat, slots_of  # noqa: E402
from torch_jobs import Job, attach, values  # noqa: E402

SIZE, STEPS = 2000, 12
OUTER = {"shared.outer.kind": "sgd", "shared.outer.step_size": 1}  # needs float32
CAN_FAKE = torch.__version__ >= "2"

if CAN_FAKE:
    import fake_device


def ones(*dtypes, size=SIZE):
    return torch.nn.ParameterList([torch.ones(size, dtype=dtype) for dtype in dtypes])


def push(tensor, me):
    """Process 0 adds the last bit. Rounding the mean of three to nearest would take it away."""
    if me == 0:
        tensor.data.add_(torch.finfo(tensor.dtype).eps)


def progress(tensor, steps):
    """1 if the values have risen on average as the exact mean does."""
    return (tensor.double() - 1).mean().item() / (steps * torch.finfo(tensor.dtype).eps / 3)


def written(dtype, wide, cuts=(), start=0.0, **options):
    model = ones(dtype, size=len(wide))
    model[0].data.fill_(start)
    flat = Flat(slots_of([model], caches=False))
    for begin, end in zip((0, *cuts), (*cuts, len(wide))):
        flat.write(wide[begin:end], begin, **options)
    return model[0].detach()


class Writing(unittest.TestCase):
    def test_each_value_is_right_on_average_and_becomes_a_neighbor(self):
        for dtype in rounding.HALF:
            eps, tiny = torch.finfo(dtype).eps, torch.finfo(dtype).tiny
            low, gap = torch.tensor([(1, eps), (-1, -eps), (2 - eps, eps), (0, tiny * eps),
                                     (0, -tiny * eps)], dtype=torch.float64).T
            for share in (0.1, 0.75):
                ups = (torch.stack([written(dtype, low + share * gap, seed=seed)
                                    for seed in range(400)]).double() - low) / gap
                self.assertEqual(ups.unique().tolist(), [0, 1])
                self.assertLess((ups.mean(0) - share).abs().max(), 0.07)

    def test_a_sum_of_two_half_values_is_unbiased(self):
        for dtype in rounding.HALF:
            change = torch.full((SIZE,), torch.finfo(dtype).eps / 3, dtype=dtype)
            total = written(dtype, change, start=1, add=1)
            self.assertAlmostEqual(progress(total, 1), 1, delta=0.1)

    def test_exact_values_stay_and_finite_ones_do_not_overflow(self):
        for dtype in rounding.HALF:
            every = torch.arange(-2**15, 2**15).to(torch.int16).view(dtype)
            result = written(dtype, every.float())
            self.assertTrue(torch.equal(result.isnan(), every.isnan()))
            self.assertTrue(torch.equal(*(one[~every.isnan()].view(torch.int16)
                                          for one in (result, every))))
            large = torch.full((SIZE,), torch.finfo(dtype).max * (1 + torch.finfo(dtype).eps / 8))
            self.assertTrue(written(dtype, large).isfinite().all())

    def test_pieces_do_not_matter_and_the_generator_is_not_used(self):
        wide, state = torch.linspace(-3, 3, SIZE), torch.get_rng_state()
        whole = written(torch.bfloat16, wide, seed=5)
        with mock.patch.object(rounding, "_PIECE_ON_HOST", 300):
            for given in (wide, wide.double()):
                self.assertTrue(
                    torch.equal(written(torch.bfloat16, given, (1, 777), seed=5), whole))
        self.assertTrue(torch.equal(torch.get_rng_state(), state))

    def test_c_and_pytorch_give_equal_bits(self):
        """Values of float64 take the way of a GPU."""
        generator = torch.Generator().manual_seed(1)
        every = torch.arange(-2**15, 2**15).to(torch.int16).view(torch.bfloat16)
        bits = torch.randint(-2**31, 2**31, every.shape, generator=generator).to(torch.int32)
        near = every.float() * torch.rand(every.shape, generator=generator)
        for given in (bits.view(torch.float32), near, near.bfloat16()):
            given = given.nan_to_num(0.0, torch.inf, -torch.inf)
            for add in (0, 1, -1):
                found, expected = every.clone(), every.clone()
                rounding.write_unbiased(found, given, 7, 2**33 + 5, add=add)
                rounding.write_unbiased(expected, given.double(), 7, 2**33 + 5, add=add)
                self.assertTrue(torch.equal(found.isnan(), expected.isnan()))
                self.assertTrue(torch.equal(*(one[~found.isnan()].view(torch.int16)
                                              for one in (found, expected))))

    def test_autograd_notices_the_change(self):
        weight = torch.ones(3, dtype=torch.bfloat16, requires_grad=True)
        loss = (weight * weight).sum()
        rounding.write_unbiased(weight.detach(), torch.ones(3), 0, 0, add=1)
        self.assertRaisesRegex(RuntimeError, "inplace", loss.backward)


def pushed(me, dtypes, keys, options, on_device=False):
    """The model after the last step, and after close()."""
    model = ones(*dtypes)
    if on_device:
        fake_device.install(3000)
        fake_device.moved(model)
    states = []
    with attach(me, 3, model, None, keys, **options) as node:
        for _ in range(STEPS):
            for parameter in model:
                push(parameter, me)
            node.after_step()
        states.append([parameter.detach().cpu().clone() for parameter in model])
    return states + [[parameter.detach().cpu().clone() for parameter in model]]


class Mixing(Job):
    def assert_progress(self, results, steps=STEPS):
        """Each process has given a list of tensors."""
        self.assert_one_model(results)
        for tensor in results[0]:
            if tensor.dtype in rounding.HALF:
                self.assertAlmostEqual(progress(tensor, steps), 1, delta=0.1)
                if steps > 1:  # with the same noise in each mix, most values would never rise
                    self.assertLess((tensor == 1).float().mean(), 0.3)

    def test_a_half_model_that_travels_wider_keeps_its_progress(self):
        for dtypes, keys in (([torch.bfloat16], OUTER),
                             ([torch.bfloat16, torch.float16, torch.float64], {})):
            mixed, closed = zip(*self.run_all(3, pushed, dtypes, keys, {}))
            self.assert_progress(mixed)
            self.assert_progress(closed)

    def test_overlap_keeps_the_progress(self):
        for options in ({"overlap": True}, {"fragments": 2, "every": 2}):
            _, closed = zip(*self.run_all(3, pushed, rounding.HALF, {}, options))
            self.assert_progress(closed)

    @unittest.skipUnless(CAN_FAKE, "this PyTorch cannot fake a device")
    def test_a_device_rounds_as_the_host_does_and_does_not_wait(self):
        def work(me, options):
            states = pushed(me, rounding.HALF, {}, options, on_device=me == 1)
            return *states, fake_device.gpu.all_faults()

        def blocks(_):
            fake_device.install()
            half, wide = (fake_device.on_device(torch.ones(9, dtype=dtype))
                          for dtype in (torch.bfloat16, torch.float32))
            rounding.write_unbiased(half, wide, 0, 0, add=1)
            return dict(fake_device.gpu.counts)

        for options in ({}, {"overlap": True}):
            mixed, closed, faults = zip(*self.run_all(3, work, options))
            self.assertEqual(faults, ([], [], []))
            self.assert_progress(closed if options else mixed)
        self.assertEqual(self.run_all(1, blocks), [{}])

    def test_buffers_and_further_models_keep_their_progress(self):
        def work(me):
            first, second = ones(torch.float32), ones(torch.float16)
            first.register_buffer("level", torch.ones(SIZE, dtype=torch.bfloat16))
            with attach(me, 3, first, None) as node, attach(me, 3, second, None) as further:
                for _ in range(STEPS):
                    push(first.level, me)
                    node.after_step()
                    push(second[0], me)
                    further.after_step()
                return [first.level.clone(), second[0].detach().clone()]

        self.assert_progress(self.run_all(3, work))

    def test_close_is_unbiased_and_gives_equal_bits_after_unequal_steps(self):
        def work(me):
            model = ones(*rounding.HALF)
            model.register_buffer("level", torch.ones(SIZE, dtype=torch.bfloat16))
            average = copy.deepcopy(model)
            with attach(me, 3, model, None, every=100, stateful=[average]) as node:
                for _ in range(1 + me):
                    node.after_step()
                for tensor in (*model, model.level, *average):
                    push(tensor, me)
            return [*values(model).values(), *(parameter.detach() for parameter in average)]

        self.assert_progress(self.run_all(3, work), steps=1)

    def test_close_gives_equal_bits_after_unequal_counts_of_mixes(self):
        def work(me, keys):
            model = ones(*rounding.HALF)
            model.register_buffer("level", torch.ones(SIZE, dtype=torch.bfloat16))
            with attach(me, 3, model, None, keys) as node:
                for _ in range(2 + 3 * min(me, 1)):
                    node.after_step()
                for tensor in (*model, model.level):
                    push(tensor, me - 1)
            return values(model)

        for keys in ({}, {"shared.synchrony.mode": "pairwise"}):
            self.assert_one_model(self.run_all(3, work, keys))

    def test_a_resumed_job_rounds_as_one_that_never_stopped(self):
        def work(me, steps):
            model, file = ones(*rounding.HALF), self.folder / f"{me}.pt"
            model.register_buffer("level", torch.ones(SIZE, dtype=torch.bfloat16))
            with attach(me, 3, model, None, overlap=True) as node:
                if steps.start:
                    node.load_state_dict(torch.load(file))
                for step in steps:
                    for tensor in (*model, model.level):
                        push(tensor, me)
                    node.after_step()
                    if step == 2:
                        torch.save(node.state_dict(), file)
            return values(model)

        self.assert_one_model(self.run_all(3, work, range(6)) + self.run_all(3, work, range(3, 6)))


if __name__ == "__main__":
    unittest.main()
