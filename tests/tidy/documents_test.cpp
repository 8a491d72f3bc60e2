// Goal: every module has a README, the tests that PITFALLS.md names exist, and the code has no
// unfinished work or oversized files.  Method: reads the source tree.
#include <map>
#include <set>

#include <doctest/doctest.h>

#include "tree.hpp"

namespace kvstore::tidy::documents_test {
namespace {

namespace fs = std::filesystem;

// Folders down to this depth are modules. The module's README covers deeper folders.
constexpr int kRoomDepth = 2;
constexpr size_t kCodeLinesMax = 600;

// These standard subfolders are covered by their parent's README.
bool needs_readme(const std::string& folder) {
  static const std::set<std::string> kParts = {"cmake", "include", "cli", "lib", "daemon"};
  return kParts.count(fs::path(folder).filename().string()) == 0;
}

std::set<std::string> rooms() {
  std::set<std::string> out;
  for (const SourceFile& file : tree()) {
    fs::path folder = fs::path(file.path).parent_path();
    while (std::distance(folder.begin(), folder.end()) > kRoomDepth) folder = folder.parent_path();
    for (; !folder.empty(); folder = folder.parent_path()) {
      if (needs_readme(folder.generic_string())) out.insert(folder.generic_string());
    }
  }
  return out;
}

TEST_CASE("every module has a README") {
  for (const std::string& room : rooms()) {
    CAPTURE(room);
    CHECK(fs::is_regular_file(top() / room / "README.md"));
  }
  CHECK(fs::is_regular_file(top() / "README.md"));
  CHECK(fs::is_regular_file(top() / "LICENSE"));
}

// Joins lines, removing leading comment markers and the breaks in string literals.
std::string flowing(const std::string& text) {
  std::string out;
  for (std::string_view line : lines_of(text)) {
    for (std::string_view mark : {" ", "//", "#"}) {
      while (starts_with(line, mark)) line.remove_prefix(mark.size());
    }
    while (starts_with(line, " ")) line.remove_prefix(1);
    if (ends_with(out, "\" ") && starts_with(line, "\"")) {
      out.resize(out.size() - 2);
      line.remove_prefix(1);
    }
    out.append(line).push_back(' ');
  }
  return out;
}

// "`file: words`" outside of code, as PITFALLS.md names tests.
std::vector<std::pair<std::string, std::string>> named_tests(const std::string& document) {
  std::vector<std::pair<std::string, std::string>> out;
  for (size_t begin = document.find('`'); begin != std::string::npos;) {
    const size_t end = document.find('`', begin + 1);
    if (end == std::string::npos) break;
    const std::string quoted = document.substr(begin + 1, end - begin - 1);
    const std::string file = quoted.substr(0, quoted.find(": "));
    const bool names = file.size() < quoted.size() && file.find(' ') == std::string::npos;
    if (names) out.emplace_back(file, quoted.substr(file.size() + 2));
    begin = document.find('`', end + 1);
  }
  return out;
}

TEST_CASE("the tests that PITFALLS.md names exist") {
  std::map<std::string, std::string> texts;
  for (const SourceFile& file : tree()) texts.emplace(file.path, file.text);
  const auto named = named_tests(texts["tests/PITFALLS.md"]);
  CHECK(named.size() > 100);
  for (const auto& [file, words] : named) {
    CAPTURE(file);
    CAPTURE(words);
    std::string folder = ends_with(file, ".txt") ? "tests/datadriven/raft/traces/" : "tests/";
    if (starts_with(file, "plugin-check/")) folder = "";
    CHECK(flowing(texts[folder + file]).find(words) != std::string::npos);
  }
}

TEST_CASE("no marker of unfinished work") {
  // Split the markers, so that this file does not match them.
  const std::string markers[] = {std::string("TO") + "DO", std::string("FIX") + "ME"};
  for (const SourceFile& file : tree()) {
    if (!is_code(file.path) && !ends_with(file.path, "CMakeLists.txt")) continue;
    CAPTURE(file.path);
    for (const std::string& marker : markers) CHECK(file.text.find(marker) == std::string::npos);
  }
}

TEST_CASE("code files stay within the line limit") {
  for (const SourceFile& file : tree()) {
    if (!is_code(file.path)) continue;
    CAPTURE(file.path);
    CHECK(lines_of(file.text).size() <= kCodeLinesMax);
  }
}

}  // namespace
}  // namespace kvstore::tidy::documents_test
