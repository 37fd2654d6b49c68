#!/bin/sh
# Prints the GPUs to compile for, as a value of CMAKE_CUDA_ARCHITECTURES. "80-real" is machine code.
# "90" also has PTX, which the driver compiles for each later GPU that has no code.
#
# usage: architectures.sh NVCC here|anywhere
#
# `here` chooses the GPUs of this host. If it has none, the result is that of `anywhere`.
set -eu
known=$("$1" --list-gpu-code | sed -n 's/^sm_\([0-9]*\)$/\1/p' | sort -n)

own=""
if [ "$2" = here ]; then
  own=$(nvidia-smi --query-gpu=compute_cap --format=csv,noheader 2>/dev/null |
    sed -n 's/^\([0-9]*\)\.\([0-9]\)$/\1\2/p' | sort -nu)
fi
# -arch=native would fail for a GPU that is newer than nvcc. Such a GPU gets the newest PTX.
chosen=$(for gpu in $own; do
  echo "$known" | awk -v gpu="$gpu" '$1 <= gpu { best = $1 } END { print best; exit !best }' ||
    echo "$1 cannot compile for the GPU sm_$gpu of this host; use an older CUDA toolkit" >&2
done | sort -nu | xargs)

if [ -z "$chosen" ]; then
  # Code for 80 also runs on 86 and 89, but not on 87 (Jetson Orin).
  chosen="75-real 80-real 87-real 90 $(echo "$known" | sed -nE 's/^(100|120)$/&-real/p')"
fi
echo "$chosen" | xargs | tr ' ' ';'
