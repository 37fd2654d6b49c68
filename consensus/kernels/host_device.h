#pragma once

// Marks a function that the CPU and the GPU share.
#ifdef __CUDACC__
#define STARLING_HOST_DEVICE __host__ __device__
#else
#define STARLING_HOST_DEVICE
#endif
