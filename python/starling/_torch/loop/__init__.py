"""The calls around the training loop: steps(), is_chief, stop() and sampler()."""
