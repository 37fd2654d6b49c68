"""A model that is too large for one process: two processes hold one half each. Three such pairs
train together, on different digits. Equal halves form one mesh.

    for i in 0 1 2; do python3 examples/halves/halves.py $i & done; wait
"""

import multiprocessing
import pathlib
import sys

import starling.torch
import torch
from sklearn.datasets import load_digits

pair = int(sys.argv[1])
torch.set_num_threads(1)  # all processes share this machine

images, labels = load_digits(return_X_y=True)
images, labels = torch.tensor(images / 16).float(), torch.tensor(labels)
new = torch.arange(len(labels)) % 5 == 0  # nobody trains on every fifth image
mine = ((labels % 3 == pair) & ~new).nonzero().flatten()
torch.manual_seed(1)  # equal halves begin equal, and both halves use the same images
batches = mine[torch.randint(len(mine), (1000, 32))]


def join_mesh(half, model):
    """The optimizer of this half, and a node that mixes it with the same half of other pairs."""
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    config = pathlib.Path(__file__).with_name("run.toml")
    return optimizer, starling.torch.attach(model, optimizer, config, every=5, id=pair,
                                            meet=f"meet-{half}", set={"shared.name": half})


def first_half(other):
    model = torch.nn.Sequential(torch.nn.Linear(64, 64), torch.nn.ReLU())
    optimizer, node = join_mesh("first-half", model)
    for batch in batches:
        optimizer.zero_grad()
        features = model(images[batch])
        other.send(features.detach().numpy())
        features.backward(torch.from_numpy(other.recv()))
        optimizer.step()
    node.close()
    other.send(model(images[new]).detach().numpy())


def second_half(other):
    model = torch.nn.Linear(64, 10)
    optimizer, node = join_mesh("second-half", model)
    for batch in batches:
        optimizer.zero_grad()
        features = torch.from_numpy(other.recv()).requires_grad_()
        torch.nn.functional.cross_entropy(model(features), labels[batch]).backward()
        other.send(features.grad.numpy())
        optimizer.step()
    node.close()
    answers = model(torch.from_numpy(other.recv())).argmax(1)
    correct = (answers == labels[new]).float().mean()
    print(f"pair {pair} recognizes {correct:.1%} of new images of all digits.")


if __name__ == "__main__":  # the other process may import this file
    ours, theirs = multiprocessing.Pipe()
    multiprocessing.Process(target=second_half, args=[theirs]).start()
    theirs.close()  # if the other process fails, this one does not wait for it
    first_half(ours)
