// The files of ui/. embed.cmake generates the definition.
#pragma once

#include <string_view>
#include <vector>

namespace kvstore::http {

struct EmbeddedFile {
  std::string_view name;  // relative to ui/
  std::string_view bytes;
};

std::vector<EmbeddedFile> embedded_files();

}  // namespace kvstore::http
