"""The state of optimizers and schedulers, and their hooks. Begin with training_state.py."""
