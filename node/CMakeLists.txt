starling_module(cli SMALL USES program)
# Without the macros of Boost's target: other modules use the precompiled header of this one, and
# g++ refuses it if their macros differ.
target_link_libraries(starling_cli INTERFACE $<LINK_ONLY:Boost::program_options>)
starling_module(files SMALL USES cli execution LIBRARIES nlohmann_json::nlohmann_json starling::xxhash)
starling_module(addressing USES cli LIBRARIES cppzmq PkgConfig::sodium)
starling_module(config SMALL USES files addressing
  LIBRARIES tomlplusplus::tomlplusplus nlohmann_json::nlohmann_json starling::xxhash)
starling_module(shares SMALL USES files)

starling_module(transport IN network USES addressing
  LIBRARIES cppzmq PkgConfig::sodium OpenSSL::Crypto starling::beast)
starling_module(cluster IN network USES transport config shares
  LIBRARIES nlohmann_json::nlohmann_json starling::xxhash starling::zstd)

starling_module(data EXCEPT experiment USES cli objectives
  LIBRARIES ZLIB::ZLIB starling::bzip2 starling::lzma starling::zstd starling::zip
  nlohmann_json::nlohmann_json starling::xxhash)
target_link_libraries(starling_data PUBLIC starling::csv)  # records.h includes it
starling_module(experiment IN data USES data config shares
  LIBRARIES nlohmann_json::nlohmann_json starling::xxhash ${CMAKE_DL_LIBS})

starling_module(status SMALL IN runtime USES files
  LIBRARIES nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS})
starling_module(discovery SMALL IN runtime USES config transport
  LIBRARIES nlohmann_json::nlohmann_json starling::xxhash)
starling_module(runtime EXCEPT status discovery web USES cluster experiment status discovery
  LIBRARIES spdlog::spdlog nlohmann_json::nlohmann_json starling::xxhash)

set(engines algorithm embedding contacts)
foreach(engine IN LISTS engines)
  starling_module(${engine} IN engines USES runtime
    LIBRARIES spdlog::spdlog nlohmann_json::nlohmann_json starling::xxhash)
endforeach()
target_link_libraries(starling_contacts PUBLIC starling::records)
list(TRANSFORM engines PREPEND starling:: OUTPUT_VARIABLE engine_libraries)
# g++ vectorizes the loops over values only with -O3, and without the precompiled header.
set(values engines/embedding/values)
set(ways engines/embedding/ways)
set_source_files_properties(${values}/value_type.cc ${values}/fine_values.cc
  ${ways}/pair/lattice_codec.cc ${ways}/exact/change_coder.cc ${ways}/exact/outer_optimizer.cc
  PROPERTIES COMPILE_OPTIONS -O3 SKIP_PRECOMPILE_HEADERS ON)

starling_module(simulation USES ${engines} LIBRARIES nlohmann_json::nlohmann_json starling::xxhash)
# These run for every frame or column: optimized for size, they slow down rounds with small vectors,
# and the setup of a wide model. -O3 only takes longer to compile.
foreach(module addressing transport cluster experiment runtime ${engines} simulation)
  target_compile_options(starling_${module} PRIVATE $<$<CONFIG:Release>:-O2>)
endforeach()

add_executable(starling_node_program main.cc run_node.cc studies/site_report.cc)
set_target_properties(starling_node_program PROPERTIES OUTPUT_NAME starling-node)
starling_compile(starling_node_program SMALL)
target_link_libraries(starling_node_program PRIVATE ${engine_libraries} spdlog::spdlog)

# libstarling.so exports the functions of include/starling/starling.h, and a few for Python.
add_library(starling_library SHARED library.cc device_library.cc studies/site_library.cc
  python_library.cc rounding_library.cc run_node.cc studies/site_fit.cc studies/lent_rows.cc)
set_source_files_properties(rounding_library.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
set_source_files_properties(studies/site_library.cc studies/site_fit.cc studies/lent_rows.cc
  python_library.cc PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS $<$<CONFIG:Release>:-Os>)
target_include_directories(starling_library PUBLIC
  $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:include>)
target_link_libraries(starling_library PRIVATE ${engine_libraries} nlohmann_json::nlohmann_json
  starling::xxhash spdlog::spdlog)
target_link_options(starling_library PRIVATE -Wl,--wrap=__cxa_atexit -Wl,-z,nodelete
  -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/library.map)
target_compile_definitions(starling_library PRIVATE STARLING_VERSION="${PROJECT_VERSION}")
set_target_properties(starling_library PROPERTIES OUTPUT_NAME starling
  VERSION ${PROJECT_VERSION} SOVERSION 0
  LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/library.map
  LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)

add_subdirectory(runtime/web)

# The Python package next to a link to the library: PYTHONPATH=build/release/python
file(GLOB_RECURSE python_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/python/starling/*.py
  ${PROJECT_SOURCE_DIR}/python/starling/*.pyi ${PROJECT_SOURCE_DIR}/python/starling/py.typed)
set(python_package ${PROJECT_BINARY_DIR}/python/starling)
# The list changes when a file is removed, and the copy must then lose that file, too.
set(python_list ${CMAKE_CURRENT_BINARY_DIR}/python_sources.txt)
file(CONFIGURE OUTPUT ${python_list} CONTENT "${python_sources}")
add_custom_command(OUTPUT ${python_package}/__init__.py
  COMMAND ${CMAKE_COMMAND} -E rm -rf ${python_package}
  COMMAND ${CMAKE_COMMAND} -E copy_directory ${PROJECT_SOURCE_DIR}/python/starling ${python_package}
  COMMAND ${CMAKE_COMMAND} -E create_symlink $<TARGET_FILE:starling_library>
          ${python_package}/libstarling.so
  DEPENDS ${python_sources} ${python_list} COMMENT "Copying the Python package")
add_custom_target(starling_python ALL DEPENDS ${python_package}/__init__.py)
add_dependencies(starling_python starling_library)

# --version prints the commit. Only this file is compiled again when it changes.
execute_process(COMMAND git -C ${PROJECT_SOURCE_DIR} rev-parse --short=12 HEAD
  OUTPUT_VARIABLE STARLING_COMMIT OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(NOT STARLING_COMMIT)
  set(STARLING_COMMIT "unknown")
endif()
set_source_files_properties(cli/cli_text.cc PROPERTIES COMPILE_DEFINITIONS
  "STARLING_VERSION=\"${PROJECT_VERSION}\";STARLING_COMMIT=\"${STARLING_COMMIT}\"")

set_source_files_properties(network/cluster/hash_avx2.cc PROPERTIES
  SKIP_PRECOMPILE_HEADERS ON SKIP_UNITY_BUILD_INCLUSION ON)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  set_source_files_properties(network/cluster/hash_avx2.cc PROPERTIES COMPILE_OPTIONS -mavx2)
endif()
