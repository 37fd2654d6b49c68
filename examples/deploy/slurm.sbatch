#!/bin/bash
# Starts one node per task:  sbatch slurm.sbatch run.toml
# Submit from a folder that all hosts share.
#SBATCH --job-name=starling
#SBATCH --ntasks=4
#SBATCH --time=01:00:00
#SBATCH --no-kill
run=runs/slurm-$SLURM_JOB_ID
# With these options, the other nodes continue if a host or a task fails.
srun --no-kill --kill-on-bad-exit=0 --wait=0 \
  starling-node --config "$1" --meet "$run.meet" --out "$run"
code=$?
starling collect "$run" && exit "$code"
