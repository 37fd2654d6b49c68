cmake_minimum_required(VERSION 4.4)
project(starling_cuda_wheel NONE)

set(cublas "$ORIGIN/../../nvidia/cu13/lib")  # where pip puts it, as seen from starling/lib
install(CODE "
  set(CMAKE_INSTALL_COMPONENT cuda)
  include(\"${STARLING_BUILD}/cmake_install.cmake\")
  set(CMAKE_INSTALL_COMPONENT wheel)
  execute_process(COMMAND patchelf --set-rpath [[${cublas}]]
    \${CMAKE_INSTALL_PREFIX}/lib/libstarling_cuda.so COMMAND_ERROR_IS_FATAL ANY)"
  COMPONENT wheel)
install(FILES ../../LICENSE DESTINATION ${SKBUILD_METADATA_DIR}/licenses COMPONENT wheel)
