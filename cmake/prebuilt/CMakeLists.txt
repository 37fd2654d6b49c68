# tools/package gives pip this project instead of the main one. It compiles nothing, and fills the
# wheel from the finished build folder STARLING_BUILD.
cmake_minimum_required(VERSION 4.4)
project(starling_prebuilt NONE)

add_custom_target(starling_install)
install(CODE "include(\"${STARLING_BUILD}/cmake_install.cmake\")" COMPONENT wheel)
install(CODE "
  execute_process(COMMAND ${PROJECT_SOURCE_DIR}/../licenses.sh ${STARLING_BUILD}
    \${CMAKE_INSTALL_PREFIX}/share/doc/starling/licenses COMMAND_ERROR_IS_FATAL ANY)"
  COMPONENT wheel)
