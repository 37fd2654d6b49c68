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
