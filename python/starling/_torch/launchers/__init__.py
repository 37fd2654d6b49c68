"""What torchrun, srun and mpirun tell a process: its id, its GPU, and where the hosts meet."""
