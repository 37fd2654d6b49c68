# Every external library. Each has one module that may include it (tests/tools/tidy_rules.py).
# One error at the end names all that is missing. CMAKE_PREFIX_PATH adds places to search.
set(missing_text "")
set(missing_packages "")

# starling_require(FOUND WHAT PACKAGE): WHAT is missing unless the variable FOUND is true.
macro(starling_require found what package)
  if(NOT ${found})
    string(APPEND missing_text "  ${what} (Debian: ${package})\n")
    list(APPEND missing_packages ${package})
  endif()
endmacro()

# conda's compiler does not know the folder of Debian's libraries. The loader does, so the folder
# stays out of the RPATH, where it would hide the libraries of the environment.
set(debian_libraries /usr/lib/${CMAKE_SYSTEM_PROCESSOR}-linux-gnu)
list(APPEND CMAKE_PLATFORM_IMPLICIT_LINK_DIRECTORIES ${debian_libraries})

# starling_find(NAME HEADER PACKAGE [LIBRARY...]): the target starling::NAME, for a library without
# a CMake file. The cache variables NAME_INCLUDE_DIR and NAME_LIBRARY say where it is.
macro(starling_find name header package)
  add_library(starling::${name} INTERFACE IMPORTED GLOBAL)
  find_path(${name}_INCLUDE_DIR ${header})
  starling_require(${name}_INCLUDE_DIR ${header} ${package})
  if(${name}_INCLUDE_DIR)
    starling_include(starling::${name} ${${name}_INCLUDE_DIR} ${header})
  endif()
  if(${name}_INCLUDE_DIR AND ${ARGC} GREATER 3)
    find_library(${name}_LIBRARY NAMES ${ARGN} NAMES_PER_DIR PATHS ${debian_libraries})
    starling_require(${name}_LIBRARY "the library of ${header}" ${package})
    target_link_libraries(starling::${name} INTERFACE ${${name}_LIBRARY})
  endif()
endmacro()

# A compiler with a C library of its own, such as conda's, must not see all of /usr/include. It gets
# a folder with a link to the one header, or to the folder of that header.
function(starling_include target folder header)
  if(folder STREQUAL "/usr/include" AND NOT folder IN_LIST CMAKE_CXX_IMPLICIT_INCLUDE_DIRECTORIES)
    string(REGEX REPLACE "/.*" "" top ${header})
    set(folder ${PROJECT_BINARY_DIR}/system_headers/${top})
    file(MAKE_DIRECTORY ${folder})
    file(CREATE_LINK /usr/include/${top} ${folder}/${top} SYMBOLIC)
  endif()
  target_include_directories(${target} INTERFACE ${folder})
endfunction()

find_package(Threads REQUIRED)
find_package(PkgConfig QUIET)
starling_require(PKG_CONFIG_FOUND "the program pkg-config" pkg-config)

# CMake also searches beside each folder of the PATH. With an active conda environment, it would
# combine the fmt of that environment with the spdlog of the system.
set(CMAKE_FIND_USE_SYSTEM_ENVIRONMENT_PATH OFF)
find_package(Boost 1.74 QUIET CONFIG COMPONENTS program_options)
starling_require(Boost_FOUND "boost/program_options.hpp, 1.74 or newer"
  libboost-program-options-dev)
find_package(Eigen3 QUIET CONFIG)  # Eigen 5 refuses a request for 3.4
if(Eigen3_VERSION VERSION_LESS 3.4)
  set(Eigen3_FOUND FALSE)
endif()
starling_require(Eigen3_FOUND "Eigen/Core, 3.4 or newer" libeigen3-dev)
if(STARLING_MANYLINUX)  # only the headers: Debian's libraries need its glibc
  starling_find(fmt fmt/format.h libfmt-dev)
  starling_find(spdlog spdlog/spdlog.h libspdlog-dev)
  starling_find(json nlohmann/json.hpp nlohmann-json3-dev)
  starling_find(toml toml++/toml.h libtomlplusplus-dev)
  target_link_libraries(starling::spdlog INTERFACE starling::fmt Threads::Threads)
  target_compile_definitions(starling::spdlog INTERFACE SPDLOG_FMT_EXTERNAL FMT_HEADER_ONLY)
  add_library(spdlog::spdlog ALIAS starling::spdlog)
  add_library(nlohmann_json::nlohmann_json ALIAS starling::json)
  add_library(tomlplusplus::tomlplusplus ALIAS starling::toml)
else()
  find_package(spdlog QUIET)
  starling_require(spdlog_FOUND spdlog/spdlog.h libspdlog-dev)
  find_package(nlohmann_json 3 QUIET)
  starling_require(nlohmann_json_FOUND nlohmann/json.hpp nlohmann-json3-dev)
  find_package(tomlplusplus QUIET)
  starling_require(tomlplusplus_FOUND toml++/toml.h libtomlplusplus-dev)
endif()
find_package(ZLIB QUIET)
starling_require(ZLIB_FOUND zlib.h zlib1g-dev)
starling_find(bzip2 bzlib.h libbz2-dev bz2)
starling_find(lzma lzma.h liblzma-dev lzma)
starling_find(zstd zstd.h libzstd-dev zstd)
starling_find(zip zip.h libzip-dev zip)
find_package(OpenSSL 3.0 QUIET COMPONENTS Crypto)
starling_require(OpenSSL_FOUND "openssl/evp.h, 3.0 or newer" libssl-dev)
if(STARLING_MANYLINUX)  # auditwheel expects it on each system, but slim images of Python lack it
  starling_find(expat expat.h libexpat1-dev libexpat.a)
  add_library(EXPAT::EXPAT ALIAS starling::expat)
else()
  find_package(EXPAT QUIET)
  starling_require(EXPAT_FOUND expat.h libexpat1-dev)
endif()

starling_find(zmq zmq.h libzmq3-dev zmq)
if(STARLING_MANYLINUX)  # the CMake file of cppzmq would add all of /usr/include
  starling_find(cppzmq zmq.hpp cppzmq-dev)
  target_link_libraries(starling::cppzmq INTERFACE starling::zmq)
  add_library(cppzmq ALIAS starling::cppzmq)
  starling_find(csv csv.h libcsv-dev libcsv.a)
  starling_find(utf8proc utf8proc.h libutf8proc-dev libutf8proc.a)
else()
  if(zmq_LIBRARY)  # without it, the CMake file of cppzmq ends the configuration
    find_package(cppzmq QUIET)
  endif()
  starling_require(cppzmq_FOUND zmq.hpp cppzmq-dev)
  starling_find(csv csv.h libcsv-dev csv)
  starling_find(utf8proc utf8proc.h libutf8proc-dev utf8proc)
endif()
# glibc has iconv. But the iconv.h of a conda environment comes first, and needs its own library.
add_library(starling::iconv INTERFACE IMPORTED GLOBAL)
find_library(iconv_LIBRARY iconv)
if(iconv_LIBRARY)
  target_link_libraries(starling::iconv INTERFACE ${iconv_LIBRARY})
endif()
starling_find(spectra Spectra/SymEigsSolver.h libspectra-dev)
starling_find(random123 Random123/philox.h librandom123-dev)
# Static if possible: a conda environment puts its libxxhash.so first, which has fewer functions.
starling_find(xxhash xxhash.h libxxhash-dev libxxhash.a xxhash)

if(PKG_CONFIG_FOUND)
  pkg_check_modules(sodium QUIET IMPORTED_TARGET libsodium)
  starling_require(sodium_FOUND sodium.h libsodium-dev)
endif()
starling_find(beast boost/beast/http.hpp libboost-dev)
if(STARLING_TESTS)
  find_package(GTest QUIET)
  starling_require(GTest_FOUND "gtest/gtest.h, unless -DSTARLING_TESTS=OFF" libgtest-dev)
endif()
# Only for the benchmarks: tools/install-deps --benchmarks
find_package(benchmark QUIET)
unset(CMAKE_FIND_USE_SYSTEM_ENVIRONMENT_PATH)

if(missing_packages)
  list(JOIN missing_packages " " missing_packages)
  message(FATAL_ERROR "Starling cannot be built, because this is missing:\n${missing_text}"
    "On Debian or Ubuntu, run as root:\n  apt-get install ${missing_packages}\n"
    "For libraries in another place, set CMAKE_PREFIX_PATH. See docs/install.md.")
endif()

# Headers of our own include these two.
target_include_directories(starling_flags SYSTEM INTERFACE ${Boost_INCLUDE_DIRS}
  $<TARGET_PROPERTY:nlohmann_json::nlohmann_json,INTERFACE_INCLUDE_DIRECTORIES>)
