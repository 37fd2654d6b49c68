#ifndef STARLING_CUDA_H
#define STARLING_CUDA_H

/* What libstarling_cuda.so exports: objectives with their data on a GPU, behind the interface of
 * starling_objective.h. The programs of Starling do not link CUDA. They load this library if
 * local.device asks for a GPU.
 */

#include "consensus/objectives/starling_objective.h"

#ifdef __cplusplus
extern "C" {
#endif

#define STARLING_CUDA_LIBRARY "libstarling_cuda.so"

typedef struct {
  uint32_t abi;      /* STARLING_OBJECTIVE_ABI of the tables */
  const char* kinds; /* the objectives that run on a GPU, separated by spaces */
  /* The function table of an objective, or NULL. Its `create` reads the device "cuda:N" from
   * request.local. */
  const starling_objective_vtable* (*objective)(const char* kind);
  /* Returns the number of devices. If it is 0, writes the reason to `why`, terminated by 0. */
  uint32_t (*devices)(char* why, size_t why_size);
} starling_cuda_module;

typedef const starling_cuda_module* (*starling_cuda_entry)(void);
#define STARLING_CUDA_ENTRY "starling_cuda"

/* How many times faster this device computes in float32 than in float64. 0: it does not say. */
typedef uint32_t (*starling_cuda_float32_gain_entry)(uint32_t device);
#define STARLING_CUDA_FLOAT32_GAIN_ENTRY "starling_cuda_float32_gain"

/* Pinned memory through which the values of a program pass to and from its GPU (staging.h).
 * Functions return NULL, or a text that says what has failed. It is valid until the next call. */
typedef struct starling_stage starling_stage;
typedef struct {
  starling_stage* (*create)(void); /* NULL without memory */
  void (*destroy)(starling_stage*);
  const char* (*download)(starling_stage*, const void* device, size_t bytes, void* stream,
                          void** host);
  const char* (*upload)(starling_stage*, void* device, void* stream);
} starling_cuda_staging_table;

typedef const starling_cuda_staging_table* (*starling_cuda_staging_entry)(void);
#define STARLING_CUDA_STAGING_ENTRY "starling_cuda_staging"

#ifdef __cplusplus
}
#endif
#endif
