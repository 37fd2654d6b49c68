# The target starling-bench also builds the programs that it starts.
add_executable(starling-bench main.cc codec.cc graphs.cc kernel.cc)
target_link_libraries(starling-bench PRIVATE starling::embedding benchmark::benchmark)
target_compile_definitions(starling-bench PRIVATE
  STARLING_VERSION="${PROJECT_VERSION}"
  STARLING_BENCH_SCRIPTS="${CMAKE_CURRENT_SOURCE_DIR}")
add_dependencies(starling-bench starling starling_node_program starling-sim starling_python
  starling-model)

add_library(starling_exchange_task STATIC exchange_task.cc)
target_link_libraries(starling_exchange_task PUBLIC starling::program Boost::program_options)

function(starling_bench_program name source)
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE ${ARGN})
  add_dependencies(starling-bench ${name})
endfunction()

starling_bench_program(starling-bench-raw-tcp raw_tcp.cc starling_exchange_task)
starling_bench_program(starling-bench-hogwild hogwild_task.cc
  starling::experiment Boost::program_options)
starling_bench_program(starling-bench-gradient gradient_task.cc
  starling::experiment Boost::program_options)

# A plugin, which the nodes load.
add_library(sleepy_objective MODULE sleepy_objective.cc)
target_link_libraries(sleepy_objective PRIVATE starling::objectives nlohmann_json::nlohmann_json)
set_target_properties(sleepy_objective PROPERTIES
  LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
add_dependencies(starling-bench sleepy_objective)

# OpenMPI is only measured for comparison. Without it, the table says that it is missing. CMake's own
# search for MPI fails if mpirun is installed without the headers, as the tests need it.
pkg_check_modules(openmpi QUIET IMPORTED_TARGET ompi-c)
if(openmpi_FOUND)
  starling_bench_program(starling-bench-mpi mpi_exchange.cc starling_exchange_task
    PkgConfig::openmpi)
  target_compile_definitions(starling-bench-mpi PRIVATE OMPI_SKIP_MPICXX)
endif()
