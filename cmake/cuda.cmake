# libstarling_cuda.so, loaded at run time by a node whose local.device asks for it (docs/cuda.md).
# AUTO builds it where a CUDA toolkit is found, ON insists, OFF does not look.
set(STARLING_CUDA AUTO CACHE STRING "Build the CUDA module: AUTO, ON or OFF")
set_property(CACHE STARLING_CUDA PROPERTY STRINGS AUTO ON OFF)
set(STARLING_CUDA_BUILT FALSE)

# Sets `result` to the release of the nvcc that CMake would use, or to nothing.
function(starling_nvcc_release result)
  set(nvcc ${CMAKE_CUDA_COMPILER})
  if(NOT nvcc)
    separate_arguments(nvcc UNIX_COMMAND "$ENV{CUDACXX}")
  endif()
  if(nvcc)
    execute_process(COMMAND ${nvcc} --version OUTPUT_VARIABLE printed ERROR_QUIET)
  endif()
  string(REGEX MATCH "release ([0-9.]+)" ignored "${printed}")
  set(${result} "${CMAKE_MATCH_1}" PARENT_SCOPE)
endfunction()

# enable_language ends the configuration where there is no compiler: it is looked for first, also
# off the PATH.
if(STARLING_CUDA AND STARLING_SANITIZE)
  set(STARLING_CUDA_WHY_NOT "not with sanitizers: nvcc does not know them")
elseif(STARLING_CUDA)
  find_program(STARLING_NVCC nvcc
    HINTS ${CUDAToolkit_ROOT}/bin $ENV{CUDAToolkit_ROOT}/bin $ENV{CUDA_HOME}/bin
    PATHS /usr/local/cuda/bin)
  if(STARLING_NVCC AND NOT DEFINED ENV{CUDACXX})
    set(ENV{CUDACXX} ${STARLING_NVCC})
  endif()
  starling_nvcc_release(nvcc_release)
  # nvcc 13 cannot read the headers of GCC 16. The kernels pass only plain data to the other code.
  if(NOT CMAKE_CUDA_HOST_COMPILER AND NOT DEFINED ENV{CUDAHOSTCXX} AND NOT DEFINED ENV{NVCC_CCBIN})
    find_program(STARLING_CUDA_HOST NAMES g++-15 g++-14 g++-13 g++-12)
    if(STARLING_CUDA_HOST)
      set(CMAKE_CUDA_HOST_COMPILER ${STARLING_CUDA_HOST})
    endif()
  endif()
  include(CheckLanguage)
  check_language(CUDA)
  if(nvcc_release AND nvcc_release VERSION_LESS 12)  # its cuBLAS has no 64-bit sizes
    set(STARLING_CUDA_WHY_NOT "nvcc ${nvcc_release} is older than CUDA 12")
  elseif(CMAKE_CUDA_COMPILER)
    if(NOT DEFINED CMAKE_CUDA_ARCHITECTURES AND NOT "$ENV{CUDAARCHS}" STREQUAL "")
      set(CMAKE_CUDA_ARCHITECTURES $ENV{CUDAARCHS})
    elseif(NOT DEFINED CMAKE_CUDA_ARCHITECTURES)
      set(where anywhere)
      if(SKBUILD)  # what pip compiles stays on this host
        set(where here)
      endif()
      execute_process(COMMAND sh ${CMAKE_CURRENT_LIST_DIR}/../cuda/architectures.sh
        ${CMAKE_CUDA_COMPILER} ${where}
        OUTPUT_VARIABLE CMAKE_CUDA_ARCHITECTURES OUTPUT_STRIP_TRAILING_WHITESPACE
        COMMAND_ERROR_IS_FATAL ANY)
    endif()
    enable_language(CUDA)
    # The libraries of the host compiler would hide those that the other code needs.
    list(FILTER CMAKE_CUDA_IMPLICIT_LINK_DIRECTORIES EXCLUDE REGEX "/gcc/|-conda-linux-gnu/")
    find_package(CUDAToolkit)
    if(TARGET CUDA::cublas)
      set(STARLING_CUDA_BUILT TRUE)
    else()
      set(STARLING_CUDA_WHY_NOT "no cuBLAS")
    endif()
  else()
    set(STARLING_CUDA_WHY_NOT "no nvcc that works; it needs g++ 12 to 15, which CUDAHOSTCXX can name")
  endif()
else()
  set(STARLING_CUDA_WHY_NOT "switched off")
endif()

if(STARLING_CUDA_BUILT)
  message(STATUS "CUDA module: built by nvcc ${CMAKE_CUDA_COMPILER_VERSION} for ${CMAKE_CUDA_ARCHITECTURES}")
elseif(STARLING_CUDA AND NOT STARLING_CUDA STREQUAL "AUTO")
  message(FATAL_ERROR "STARLING_CUDA=${STARLING_CUDA}: ${STARLING_CUDA_WHY_NOT}")
else()
  message(STATUS "CUDA module: not built (${STARLING_CUDA_WHY_NOT})")
endif()
