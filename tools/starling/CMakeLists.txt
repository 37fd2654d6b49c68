# starling SUBCOMMAND starts the program of that name, or a script in ../share/starling/tools. In a
# build folder, that is a link to tools/ in the source code.
add_executable(starling main.cc completion.cc)
set(scripts share/starling/tools)
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/share/starling)
file(RELATIVE_PATH target ${PROJECT_BINARY_DIR}/share/starling ${PROJECT_SOURCE_DIR}/tools)
file(CREATE_LINK ${target} ${PROJECT_BINARY_DIR}/${scripts} SYMBOLIC)
target_compile_definitions(starling PRIVATE STARLING_SCRIPTS="../${scripts}/")
starling_compile(starling SMALL)
target_link_libraries(starling PRIVATE starling::cli)

# An installation has these in share/doc/starling and share/starling. A build folder has links.
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/share/doc/starling)
foreach(link doc/starling/docs doc/starling/examples starling/configs)
  cmake_path(GET link FILENAME name)
  file(CREATE_LINK ${PROJECT_SOURCE_DIR}/${name} ${PROJECT_BINARY_DIR}/share/${link} SYMBOLIC)
endforeach()

add_executable(starling-columns columns.cc)  # for starling init
starling_compile(starling-columns SMALL)
target_link_libraries(starling-columns PRIVATE
  starling::data starling::csv nlohmann_json::nlohmann_json)
add_dependencies(starling starling-columns)
