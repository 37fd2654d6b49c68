"""Starting, joining, checkpoints and close(): how all hosts come to have one model."""
