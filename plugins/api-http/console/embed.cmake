# Writes OUTPUT, which defines the table of embedded.hpp for the FILES below FOLDER.
# A file outside FOLDER is named without its directory.
set(rows "")
foreach(name ${FILES})
  if(NOT name MATCHES "^[A-Za-z0-9._/-]+$")
    message(FATAL_ERROR "cannot embed '${FOLDER}/${name}': use only letters, digits, '.', '_' and '-' in its name")
  endif()
  file(READ ${FOLDER}/${name} hex HEX)
  string(REGEX REPLACE "(..)" "\\\\x\\1" escaped "${hex}")
  string(REGEX REPLACE "^[.][.]/.*/" "" name ${name})
  string(APPEND rows "    {\"${name}\"sv, \"${escaped}\"sv},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"console/embedded.hpp\"
namespace kvstore::http {
using namespace std::string_view_literals;
std::vector<EmbeddedFile> embedded_files() {
  return {
${rows}  };
}
}  // namespace kvstore::http
")
