# The toolchain file for 64-bit Arm, with the cross compiler of conda-forge and Debian's libraries.
# `tools/install-deps --aarch64` gets both; -DCMAKE_SYSROOT=DIR names another root.
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(cache $ENV{HOME}/.cache/starling)
if(NOT "$ENV{XDG_CACHE_HOME}" STREQUAL "")
  set(cache $ENV{XDG_CACHE_HOME}/starling)
endif()
set(CMAKE_CXX_COMPILER ${cache}/cross/bin/aarch64-conda-linux-gnu-g++)
if(NOT CMAKE_SYSROOT)
  set(CMAKE_SYSROOT ${cache}/aarch64)
endif()
if(NOT IS_DIRECTORY ${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu)
  message(FATAL_ERROR "${CMAKE_SYSROOT} has no libraries for arm64; "
    "run tools/install-deps --aarch64")
endif()
# This compiler does not know Debian's folders for each processor. The notes of psabi are on a
# change in g++ 10, which no library here predates.
set(CMAKE_LIBRARY_ARCHITECTURE aarch64-linux-gnu)
set(own lib/${CMAKE_LIBRARY_ARCHITECTURE})
set(CMAKE_CXX_FLAGS_INIT "-Wno-psabi -B${CMAKE_SYSROOT}/usr/${own} \
-idirafter ${CMAKE_SYSROOT}/usr/include/${CMAKE_LIBRARY_ARCHITECTURE}")
foreach(kind EXE SHARED MODULE)
  set(CMAKE_${kind}_LINKER_FLAGS_INIT
    "-Wl,-rpath-link,${CMAKE_SYSROOT}/${own}:${CMAKE_SYSROOT}/usr/${own}")
endforeach()
set(STARLING_ARM_ROOT ${CMAKE_SYSROOT} CACHE INTERNAL "For cmake/licenses.sh")
set(CMAKE_CROSSCOMPILING_EMULATOR qemu-aarch64 -L ${CMAKE_SYSROOT})
set(STARLING_CUDA OFF CACHE STRING "The cuBLAS of this machine is for another processor")

# Programs are those of this machine, and all else is that of the root.
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
foreach(kind LIBRARY INCLUDE PACKAGE)
  set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu/pkgconfig)
