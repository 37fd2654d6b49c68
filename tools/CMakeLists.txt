add_subdirectory(model)
add_subdirectory(plan)
add_subdirectory(sim)
add_subdirectory(starling)
add_subdirectory(status)
add_subdirectory(topology)
if(benchmark_FOUND)
  add_subdirectory(bench EXCLUDE_FROM_ALL)  # tools/build release starling-bench
endif()
