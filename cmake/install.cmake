# What `cmake --install build/release --prefix DIR` and tools/package install. The programs find
# their files relative to themselves, so the tree works in every folder.
#
# component  contents
# runtime    programs, the Python of `starling run`, example configurations, manual, completion
# dev        what a program or a plugin outside this tree is built with
# python     the Python package starling
# cuda       the CUDA module; it has packages of its own, because it needs cuBLAS
# libraries  what the programs need from Debian, for other systems: only in the .tar.gz
# wheel      what pip installs (pyproject.toml)
set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON)  # do not build the tests first

set(programs starling starling_node_program starling-model starling-sim starling-topology
  starling-control starling-columns)
add_custom_target(starling_install DEPENDS ${programs} starling_library)  # all that is installed
set_target_properties(${programs} PROPERTIES INSTALL_RPATH "$ORIGIN/../lib/starling")
set_target_properties(starling_library PROPERTIES
  EXPORT_NAME starling INSTALL_RPATH "$ORIGIN/starling")
foreach(target ${programs} starling_library starling_web)
  # For dependencies outside the folders of the system, such as those of a conda environment.
  set_target_properties(${target} PROPERTIES INSTALL_RPATH_USE_LINK_PATH ON)
  # The libraries in that folder find each other by the same path.
  target_link_options(${target} PRIVATE LINKER:--disable-new-dtags)
endforeach()
install(TARGETS ${programs} starling_web RUNTIME_DEPENDENCY_SET programs
  RUNTIME DESTINATION bin COMPONENT runtime LIBRARY DESTINATION lib COMPONENT runtime)
install(RUNTIME_DEPENDENCY_SET programs
  PRE_EXCLUDE_REGEXES "^lib(c|m|dl|rt|pthread|resolv)\\.so" "^ld-linux"
  POST_EXCLUDE_REGEXES "/starling/gcc/lib/"  # of tools/install-deps; those of the system suffice
  LIBRARY DESTINATION lib/starling COMPONENT libraries EXCLUDE_FROM_ALL)
install(CODE "
  execute_process(COMMAND ${PROJECT_SOURCE_DIR}/cmake/licenses.sh ${PROJECT_BINARY_DIR}
    \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/share/doc/starling/licenses COMMAND_ERROR_IS_FATAL ANY)"
  COMPONENT libraries EXCLUDE_FROM_ALL)

function(starling_install_common)  # the arguments name the component
  install(PROGRAMS tools/cluster tools/collect tools/compare tools/demo tools/fault-proxy
    tools/init tools/launch DESTINATION share/starling/tools ${ARGN})
  install(DIRECTORY tools/launcher DESTINATION share/starling/tools ${ARGN}
    PATTERN __pycache__ EXCLUDE)
  install(DIRECTORY configs data DESTINATION share/starling ${ARGN})
  # What starling init copies. Small container images leave out share/doc.
  install(DIRECTORY examples/experiment examples/gossip examples/sites examples/training
    DESTINATION share/starling/examples ${ARGN} PATTERN __pycache__ EXCLUDE)
  install(DIRECTORY docs examples DESTINATION share/doc/starling ${ARGN}
    PATTERN __pycache__ EXCLUDE)
  install(FILES README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md
    DESTINATION share/doc/starling ${ARGN})
  install(CODE "
    if(EXISTS \"${PROJECT_BINARY_DIR}/html/index.html\")  # tools/package builds it, with Sphinx
      file(INSTALL \"${PROJECT_BINARY_DIR}/html\"
        DESTINATION \"\${CMAKE_INSTALL_PREFIX}/share/doc/starling\" PATTERN .* EXCLUDE)
    endif()" ${ARGN})
endfunction()
starling_install_common(COMPONENT runtime)
install(FILES LICENSE DESTINATION share/doc/starling COMPONENT runtime RENAME copyright)
install(CODE "
  execute_process(COMMAND ${PROJECT_SOURCE_DIR}/cmake/manual.sh
    ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/starling ${PROJECT_BINARY_DIR}/manual
    COMMAND_ERROR_IS_FATAL ANY)
  file(INSTALL ${PROJECT_BINARY_DIR}/manual/ DESTINATION \${CMAKE_INSTALL_PREFIX}/share)"
  COMPONENT runtime)

install(FILES consensus/objectives/starling_objective.h DESTINATION include/starling COMPONENT dev)
install(DIRECTORY include/starling DESTINATION include COMPONENT dev)
install(TARGETS starling_library EXPORT starling
  LIBRARY DESTINATION lib COMPONENT runtime NAMELINK_COMPONENT dev)
install(EXPORT starling FILE starlingConfig.cmake NAMESPACE starling::
  DESTINATION lib/cmake/starling COMPONENT dev)
export(EXPORT starling FILE ${PROJECT_BINARY_DIR}/starlingConfig.cmake NAMESPACE starling::)
# A build tree has this header under its installed name, too.
configure_file(consensus/objectives/starling_objective.h include/starling/starling_objective.h
  COPYONLY)
target_include_directories(starling_library INTERFACE
  $<BUILD_INTERFACE:${PROJECT_BINARY_DIR}/include>)
include(CMakePackageConfigHelpers)
write_basic_package_version_file(${PROJECT_BINARY_DIR}/starlingConfigVersion.cmake
  COMPATIBILITY SameMajorVersion)  # a program that asks for 0.1 gets every later 0.x
install(FILES ${PROJECT_BINARY_DIR}/starlingConfigVersion.cmake
  DESTINATION lib/cmake/starling COMPONENT dev)
file(CONFIGURE OUTPUT starling.pc @ONLY CONTENT [[
prefix=${pcfiledir}/../..
Name: @PROJECT_NAME@
Description: @PROJECT_DESCRIPTION@
Version: @PROJECT_VERSION@
Cflags: -I${prefix}/include
Libs: -L${prefix}/lib -Wl,-rpath,${prefix}/lib -lstarling
]])
install(FILES ${PROJECT_BINARY_DIR}/starling.pc DESTINATION lib/pkgconfig COMPONENT dev)

set(python lib/python3/dist-packages/starling)  # where Debian's Python looks
install(DIRECTORY python/starling/ DESTINATION ${python} COMPONENT python
  PATTERN __pycache__ EXCLUDE)
install(CODE "
  file(CREATE_LINK ../../../libstarling.so.0
    \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/${python}/libstarling.so SYMBOLIC)"
  COMPONENT python)
if(TARGET starling_cuda)
  add_dependencies(starling_install starling_cuda)
  set_target_properties(starling_cuda PROPERTIES INSTALL_RPATH_USE_LINK_PATH ON)  # cuBLAS
  install(TARGETS starling_cuda LIBRARY DESTINATION lib COMPONENT cuda)
endif()

# The folder of the Python package is the prefix of this component. A wheel cannot contain links.
set(wheel COMPONENT wheel EXCLUDE_FROM_ALL)
install(DIRECTORY python/starling/ DESTINATION . ${wheel} PATTERN __pycache__ EXCLUDE)
install(TARGETS ${programs} starling_web starling_library
  RUNTIME DESTINATION bin ${wheel} LIBRARY DESTINATION lib ${wheel} NAMELINK_SKIP)
install(CODE "
  set(library \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/lib/libstarling.so)
  file(RENAME \${library}.${PROJECT_VERSION} \${library}.0)" ${wheel})
starling_install_common(${wheel})
install(FILES consensus/objectives/starling_objective.h DESTINATION include/starling ${wheel})
