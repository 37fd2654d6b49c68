# Builds robots.cc with an installed Starling. For one that you have only built, add
# -Dstarling_DIR=STARLING/build/release, where STARLING is the folder with its source code.
cmake_minimum_required(VERSION 4.4)
project(robots CXX)

find_package(starling REQUIRED)
add_executable(robots robots.cc)
target_link_libraries(robots PRIVATE starling::starling)
