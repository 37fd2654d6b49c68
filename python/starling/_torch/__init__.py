"""The parts of starling.torch. Each line of this table uses only those below it.

    lead_rank.py      the base of what attach() returns on the first rank of a host
    follower_rank.py  what attach() returns on the other ranks
    host.py           builds the parts below for one node, and passes each call to its part
    lifecycle/        starting, joining, checkpoints and close()
    mixing/           what happens in optimizer.step(); begin with step.py
    loop/             the calls around the training loop: steps(), is_chief, sampler()
    node_api.py       the calls of the C++ library
    ranks/            DDP and FSDP2 inside one host
    launchers/        torchrun, srun and mpirun: ids, GPUs, and where the hosts meet
    optimizers/       the state of optimizers and schedulers, and the hooks on their steps
    tensors/          a model as one flat vector, on any device
    lightning_callbacks.py  what StarlingCallback does about Lightning's own callbacks
    defaults.py       what attach() chooses, also for slow_links=True
    log.py            messages about long waits

A *host* trains one copy of the model, its *replica*, on one or more *ranks*. Its first rank is the
*lead*, and has the *node*: the C++ object that talks to the other hosts. The *chief* is the one
host of a job that logs and saves. Ranks that name different ids get a node each, and then count
as separate hosts.

docs/internals/architecture.md follows a step, a join and a close() through these parts.
"""
