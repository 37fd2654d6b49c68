#!/usr/bin/env python3
"""Trains two hosts on a device, and compares them with two processes on the CPU. Then it tries
what only real hardware can show, such as a default device or the timeout of NCCL.

usage: attach_on_gpu.py cuda|cpu [NUMBER OF THE GPU]

With two GPUs, host 0 is also tried with DDP and FSDP2 over NCCL. tools/gpu-check runs this.
Exit code 0: all results agree; 1: some differ; 77: there is no such device, PyTorch or Starling.
"""

import datetime
import multiprocessing
import os
import sys
import tempfile
import time

try:
    import starling.torch
    import torch
    import torch.distributed as dist
    import torch.distributed.fsdp
except (ImportError, OSError) as error:
    print(f"not run: {error}")
    sys.exit(77)

STEPS, EVERY, SECONDS = 12, 4, 300
TIMEOUT = 5  # seconds, of the collectives beside a slow host


def attach(model, optimizer, host, folder, hosts=2, keys=None, **options):
    keys = {"shared.topology.nodes": hosts, "local.bind": "tcp://127.0.0.1:*",
            "local.silence_limit": SECONDS, "local.start_limit": SECONDS, **(keys or {})}
    return starling.torch.attach(model, optimizer, id=host, meet=f"{folder}/meet",
                                 out=f"{folder}/out", set=keys, **options)


def join_ranks(rank, device, folder):
    if device.type == "cuda":
        torch.cuda.set_device(device)
    dist.init_process_group("nccl" if device.type == "cuda" else "gloo", f"file://{folder}/group",
                            rank=rank, world_size=2)


def wrapped(model, kind, rank, device, folder):
    join_ranks(rank, device, folder)
    if kind == "DDP":
        return torch.nn.parallel.DistributedDataParallel(model)
    fsdp = torch.distributed.fsdp
    options = {"offload_policy": fsdp.CPUOffloadPolicy()} if "offloaded" in kind else {}
    return fsdp.fully_shard(model, mesh=dist.init_device_mesh(device.type, (2,)), **options)


def train(host, rank, kind, device, options, folder):
    """Saves the outputs of the final model. A synchronization that must not happen is an error."""
    torch.set_num_threads(1)
    if on_gpu := device.type == "cuda":
        torch.cuda.set_device(device)
    starling._torch.tensors.gpu_copies.BUCKET_BYTES = 1 << 14
    torch.manual_seed(1)
    model = torch.nn.Sequential(torch.nn.Linear(64, 256), torch.nn.Tanh(), torch.nn.Linear(256, 8))
    batches = torch.randn(2, STEPS, 32, 64).to(device)
    model = wrapped(model.to(device), kind, rank, device, folder) if kind else model.to(device)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.05)
    with attach(model, optimizer, host, folder, every=EVERY, **options):
        for step, batch in enumerate(batches[host], 1):
            optimizer.zero_grad()
            (model(batch) - host).square().mean().backward()
            mixes = step % (EVERY // options.get("fragments", 1)) == 0
            if on_gpu and (not mixes or options and not kind):  # ranks compare their copies
                torch.cuda.set_sync_debug_mode("error")
            optimizer.step()
            if on_gpu:
                torch.cuda.set_sync_debug_mode("default")
    with torch.no_grad():
        torch.save(model(batches[0, 0]).cpu(), f"{folder}/outputs-{host}-{rank}.pt")


def catch_up(host, device, folder):
    """Each host has its own default device and its own kind of Adam. Host 0 is ahead."""
    torch.set_default_device(device)
    model, on_gpu = torch.nn.Linear(8, 2), device.type == "cuda"
    optimizer = torch.optim.Adam(model.parameters(), fused=on_gpu, capturable=on_gpu)

    def step():
        optimizer.zero_grad()
        model(torch.ones(8)).sum().backward()
        optimizer.step()

    for _ in range(steps := 0 if host else 3):
        step()
    with attach(model, optimizer, host, folder, start=0, steps=steps):
        step()
    assert optimizer.param_groups[0]["fused"] == on_gpu
    assert (optimizer.state[model.weight]["exp_avg"] - (1 - 0.9**4)).abs().max() < 1e-6


def keep_expert(rank, device, folder):
    join_ranks(rank, device, folder)
    model = torch.nn.ParameterList([torch.zeros(1 << 22, device=device)])
    try:
        with attach(model, None, 0, folder, hosts=1, group=dist.group.WORLD) as node:
            model[0].data[-1] = rank
            node.after_step()
    except starling.Refused:
        assert model[0][-1] == rank
    else:
        raise AssertionError("the ranks differ, but the mix was not refused")


def save_beside_slow_host(host, rank, device, folder):
    torch.manual_seed(1)
    model = torch.nn.Linear(8, 2).to(device)
    if host == 0:
        join_ranks(rank, device, folder)
        dist.all_reduce(ready := torch.ones(1, device=device))
        assert ready == 2  # both ranks are here before the short timeout counts
        group = dist.new_group(timeout=datetime.timedelta(seconds=TIMEOUT))
        model = torch.nn.parallel.DistributedDataParallel(model, process_group=group)
    with attach(model, None, host, folder, overlap=True) as node:
        time.sleep(3 * TIMEOUT * host)
        for _ in range(2):
            model(torch.ones(8, device=device)).sum().backward()
            node.after_step()
            node.state_dict()


def mix_large_tensor(rank, device, folder):
    """It has 1 GB, so no GPU may hold all of it, or a second shard."""
    model = wrapped(torch.nn.Embedding(1 << 16, 1 << 12), "FSDP2", rank, device, folder)
    torch.cuda.reset_peak_memory_stats()
    before = torch.cuda.memory_allocated()
    with attach(model, None, 0, folder, hosts=1, overlap=True) as node:
        for _ in range(2):
            node.after_step()
    assert torch.cuda.max_memory_allocated() - before < 1 << 29


def take_own_gpu(rank, identities, _):
    os.environ.update(LOCAL_RANK=str(rank), LOCAL_WORLD_SIZE="2")
    torch.cuda.set_device(starling.torch.hide_launcher(own_gpu=True))
    assert torch.cuda.device_count() == 1
    assert str(torch.cuda.get_device_properties(0).uuid) == identities[rank]


def backward(_):
    torch.ones(1, requires_grad=True).sum().backward()


def run_after_backward(_):
    backward(None)
    try:
        starling.run(backward, "ring", 3)
    except RuntimeError as error:
        assert "backward()" in vars(error)["__notes__"][-1]


def succeeds(function, workers, device, folder):
    """Calls the function in one process for each worker."""
    context = multiprocessing.get_context("spawn" if device.type == "cuda" else "fork")
    processes = [context.Process(target=function, args=(*worker, folder)) for worker in workers]
    for process in processes:
        process.start()
    for process in processes:
        process.join(SECONDS)
        process.kill()
    return all(process.exitcode == 0 for process in processes)


def outputs_of(kind, devices, options):
    """Of each process; None if one has failed. devices: of the two ranks of host 0."""
    workers = [(0, rank, kind, devices[rank], options) for rank in range(2 if kind else 1)]
    workers.append((1, 0, None, devices[0], options))
    with tempfile.TemporaryDirectory() as folder:
        if not succeeds(train, workers, devices[0], folder):
            return None
        return [torch.load(f"{folder}/outputs-{host}-{rank}.pt") for host, rank, *_ in workers]


def further_cases(devices, count):
    """Each is a function, with the arguments of its workers."""
    cpu, ranks = torch.device("cpu"), list(enumerate(devices))
    on_gpu, is_recent = devices[0] != cpu, hasattr(torch.distributed.fsdp, "fully_shard")
    if is_recent:
        yield catch_up, [(0, devices[0]), (1, cpu)]
    if is_recent and on_gpu:
        yield catch_up, [(0, cpu), (1, devices[0])]
    if on_gpu:
        yield run_after_backward, [()]
    if count > 1:
        yield keep_expert, ranks
    if count > 1 and on_gpu:
        yield save_beside_slow_host, [*((0, *rank) for rank in ranks), (1, *ranks[0])]
    if count > 1 and on_gpu and is_recent:
        yield mix_large_tensor, ranks
        identities = [str(torch.cuda.get_device_properties(k).uuid) for k in range(2)]
        yield take_own_gpu, [(rank, identities) for rank in range(2)]


def main(name, number="0"):
    torch.set_num_threads(1)
    torch.optim.SGD([torch.zeros(1)], lr=1).step()  # imports a lot, once for all forks
    cpu = [torch.device("cpu")] * 2
    count = torch.cuda.device_count() if name == "cuda" else 2
    if count == 0:
        print("not run: PyTorch finds no GPU")
        return 77
    devices = cpu if name == "cpu" else [torch.device(name, (int(number) + k) % count)
                                         for k in range(2)]
    cases = [(None, {}), (None, {"overlap": True}), (None, {"fragments": 2})]
    if count > 1:
        cases.append(("DDP", {"fragments": 2}))
        if hasattr(torch.distributed.fsdp, "fully_shard"):
            cases.append(("FSDP2", {"fragments": 2}))
            cases += [("FSDP2 offloaded", {"overlap": True})] * (name == "cuda")
    failures = 0
    for kind, options in cases:
        expected, found = outputs_of(None, cpu, options), outputs_of(kind, devices, options)
        agrees = expected and found and all(torch.allclose(one, expected[0], atol=1e-4)
                                            for one in found)
        failures += not agrees
        print("ok" if agrees else "FAILED", f"attach {kind or 'one rank'} {options}", sep="\t",
              flush=True)
    for function, workers in further_cases(devices, count):
        with tempfile.TemporaryDirectory() as folder:
            passes = succeeds(function, workers, devices[0], folder)
        failures += not passes
        print("ok" if passes else "FAILED", f"attach {function.__name__}", sep="\t", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
