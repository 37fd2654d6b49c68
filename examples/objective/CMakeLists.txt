# Builds a Starling plugin. To write your own objective, copy this folder, change huber.c, and run
#
#   cmake -S . -B build -DSTARLING_INCLUDE=STARLING/consensus/objectives
#   cmake --build build
#
# where STARLING is the folder with the source code of Starling. The Debian package has the header in
# /usr/include/starling. Without CMake, this is enough:
#
#   cc -O2 -shared -fPIC -I STARLING/consensus/objectives huber.c -o libhuber.so -lm
#
# Then name the library in the configuration: kind = "plugin", library = "build/libhuber.so".
cmake_minimum_required(VERSION 4.4)
project(huber C)

set(STARLING_INCLUDE ${CMAKE_CURRENT_SOURCE_DIR}/../../consensus/objectives
  CACHE PATH "folder of starling_objective.h")
if(NOT EXISTS ${STARLING_INCLUDE}/starling_objective.h)
  message(FATAL_ERROR "There is no starling_objective.h in ${STARLING_INCLUDE}. Add "
    "-DSTARLING_INCLUDE=STARLING/consensus/objectives, with the source folder of Starling.")
endif()
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

add_library(huber MODULE huber.c)
target_include_directories(huber PRIVATE ${STARLING_INCLUDE})
target_compile_options(huber PRIVATE -Wall -Wextra -ffp-contract=off)
set_target_properties(huber PROPERTIES C_STANDARD 11 C_VISIBILITY_PRESET hidden)
target_link_libraries(huber PRIVATE m)
