#include "console/files.hpp"

#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <utility>

#include <Poco/DeflatingStream.h>

#include "api/request_digest.hpp"
#include "api_error.hpp"
#include "console/embedded.hpp"

namespace kvstore::http {
namespace {

constexpr std::pair<std::string_view, std::string_view> kMediaTypes[] = {
    {".html", "text/html; charset=utf-8"},
    {".js", "text/javascript; charset=utf-8"},
    {".css", "text/css; charset=utf-8"},
    {".svg", "image/svg+xml"}};

std::string_view media_type_of(std::string_view name) {
  for (const auto& [extension, type] : kMediaTypes) {
    if (name.ends_with(extension)) return type;
  }
  return "text/plain; charset=utf-8";
}

ConsoleFile describe_file(std::string_view name, std::string bytes) {
  std::string tag = '"' + std::to_string(api::DigestBuilder().add(bytes).sum().low) + '"';
  return {media_type_of(name), std::move(tag), std::move(bytes), ""};
}

std::string gzip_of(std::string_view bytes) {
  std::ostringstream out;
  Poco::DeflatingOutputStream deflater(out, Poco::DeflatingStreamBuf::STREAM_GZIP);
  deflater << bytes;
  deflater.close();
  return out.str();
}

std::map<std::string_view, ConsoleFilePtr> prepare_embedded_files() {
  std::map<std::string_view, ConsoleFilePtr> files;
  for (const EmbeddedFile& embedded : embedded_files()) {
    ConsoleFile file = describe_file(embedded.name, std::string(embedded.bytes));
    std::string gzip = gzip_of(file.plain);
    if (gzip.size() < file.plain.size()) file.gzip = std::move(gzip);
    files[embedded.name] = std::make_shared<const ConsoleFile>(std::move(file));
  }
  return files;
}

// Accepts a relative path whose parts do not begin with a dot.
bool is_visible_name(std::string_view name) {
  constexpr std::string_view kAllowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/";
  return name.find_first_not_of(kAllowed) == name.npos && name.find("/.") == name.npos &&
         !name.starts_with('.') && !name.starts_with('/');
}

}  // namespace

ConsoleFilePtr find_embedded_file(std::string_view name) {
  static const std::map<std::string_view, ConsoleFilePtr> files = prepare_embedded_files();
  const auto found = files.find(name);
  return found == files.end() ? nullptr : found->second;
}

ConsoleFilePtr read_console_file(const std::string& directory, std::string_view name) {
  namespace fs = std::filesystem;
  if (!is_visible_name(name)) return nullptr;
  std::error_code error;
  const fs::path root = fs::canonical(directory, error);
  if (error) return nullptr;
  const fs::path path = fs::canonical(root / name, error);
  if (error || !is_visible_name(path.lexically_relative(root).native())) return nullptr;
  const uint64_t size = fs::file_size(path, error);  // fails unless it is a regular file
  if (error) return nullptr;

  const std::string subject = "the file " + std::string(name) + " in ui_dir ";
  if (size > kConsoleFileBytesMax) {
    throw error_from_status(
        KVS_E_IO, subject + "has more than " + std::to_string(kConsoleFileBytesMax) + " bytes");
  }
  std::string bytes(size, '\0');
  std::ifstream in(path, std::ios::binary);
  if (!in.read(bytes.data(), static_cast<std::streamsize>(size)))
    throw error_from_status(KVS_E_IO, subject + "cannot be read: check its permissions");
  return std::make_shared<const ConsoleFile>(describe_file(name, std::move(bytes)));
}

}  // namespace kvstore::http
