// Goal: every link, anchor, cited document and cited cluster case exists.
// Method: extracts them from the text of each file and looks them up in the tree.
#include <algorithm>
#include <cctype>
#include <map>
#include <set>

#include <doctest/doctest.h>
#include <fnmatch.h>

#include "tree.hpp"

namespace kvstore::tidy::references_test {
namespace {

namespace fs = std::filesystem;
using Names = std::vector<std::string>;

// Returns the lines of a document that are outside of code blocks.
std::vector<std::string_view> prose_of(std::string_view document) {
  std::vector<std::string_view> prose;
  bool fenced = false;
  for (std::string_view line : lines_of(document)) {
    if (line.starts_with("```")) fenced = !fenced;
    if (!fenced) prose.push_back(line);
  }
  return prose;
}

// Returns the targets of [text](target), except for URLs.
Names links_of(std::string_view document) {
  Names links;
  for (std::string_view line : prose_of(document)) {
    for (size_t at = line.find("]("); at != line.npos; at = line.find("](", at + 2)) {
      const std::string_view target = line.substr(at + 2, line.find(')', at) - at - 2);
      if (target.find(':') == target.npos) links.emplace_back(target);
    }
  }
  return links;
}

// Returns the anchors that GitHub gives to the headings.
Names anchors_of(std::string_view document) {
  Names anchors;
  std::map<std::string, int> uses;
  for (std::string_view line : prose_of(document)) {
    if (!line.starts_with('#')) continue;
    std::string anchor;
    for (const unsigned char c : line.substr(line.find(' ') + 1)) {
      if (c == ' ' || c == '-') anchor.push_back('-');
      if (c == '_' || std::isalnum(c)) anchor.push_back(static_cast<char>(std::tolower(c)));
    }
    const int earlier = uses[anchor]++;
    anchors.push_back(earlier == 0 ? anchor : anchor + "-" + std::to_string(earlier));
  }
  return anchors;
}

// Returns the words of the forms "path.md" and "path.md#anchor", except for URLs.
Names cited_documents(std::string_view text) {
  const auto in_word = [](unsigned char c) {
    return std::isalnum(c) ||
           std::string_view("_-./#").find(static_cast<char>(c)) != std::string_view::npos;
  };
  Names cited;
  for (size_t at = text.find(".md"); at != text.npos; at = text.find(".md", at + 1)) {
    size_t begin = at, end = at + 3;
    while (begin > 0 && in_word(text[begin - 1])) --begin;
    while (end < text.size() && text[end] != '.' && in_word(text[end])) ++end;
    const std::string_view word = text.substr(begin, end - begin);
    const bool is_document = begin < at && (end == at + 3 || text[at + 3] == '#');
    if (is_document && !word.starts_with("//")) cited.emplace_back(word);
  }
  return cited;
}

// Returns the kebab-case names of at least `words_min` words between `before` and `after`.
Names names_between(std::string_view text, std::string_view before, std::string_view after,
                    int words_min) {
  Names names;
  for (size_t at = text.find(before); at != text.npos; at = text.find(before, at + 1)) {
    const std::string_view rest = text.substr(at + before.size());
    const std::string_view name =
        rest.substr(0, rest.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-*"));
    if (std::ranges::count(name, '-') + 1 < words_min || !std::isalpha(name.front())) continue;
    if (!name.ends_with('-') && rest.substr(name.size()).starts_with(after))
      names.emplace_back(name);
  }
  return names;
}

// Returns the cited names of cases, which may contain "*".  In backquotes, a name needs three words
// to count, because programs and plugins have two.
Names cited_cases(std::string_view text) {
  Names cited = names_between(text, "`", "`", 3);
  for (const char* before : {"cluster.", "--test-case=", "--test-case='"}) {
    for (const std::string& name : names_between(text, before, "", 2)) cited.push_back(name);
  }
  return cited;
}

// This file has made-up examples, and the plan refers to work outside the repository.
bool has_citations(const SourceFile& file) {
  return file.path != "tests/tidy/references_test.cpp" && file.path != "PLAN.md" &&
         !file.path.starts_with("tests/fuzz/corpus/");
}

// A reference of the form "path", "path#anchor" or "#anchor" in the file `from`.
struct Reference {
  Reference(const SourceFile& from, const std::string& text)
      : path(text.substr(0, text.find('#'))) {
    if (path.size() < text.size()) anchor = text.substr(path.size() + 1);
    resolved = path.empty()
                   ? from.path
                   : (fs::path(from.path).parent_path() / path).lexically_normal().string();
  }

  bool is_anchor_in(const SourceFile& file) const {
    return anchor.empty() || std::ranges::count(anchors_of(file.text), anchor) != 0;
  }

  std::string path;
  std::string anchor;
  std::string resolved;  // relative to the top of the tree
};

bool link_resolves(const Reference& link) {
  if (link.anchor.empty()) return fs::exists(top() / link.resolved);
  const auto file = std::ranges::find(tree(), link.resolved, &SourceFile::path);
  return file != tree().end() && link.is_anchor_in(*file);
}

// Unlike a link, a citation may also be the end of a path anywhere in the tree.
bool citation_resolves(const Reference& citation) {
  const std::string end = fs::path("/") / citation.path;
  return link_resolves(citation) || std::ranges::any_of(tree(), [&](const SourceFile& file) {
           return ("/" + file.path).ends_with(end) && citation.is_anchor_in(file);
         });
}

TEST_CASE("links and their anchors resolve") {
  for (const SourceFile& file : tree()) {
    if (!file.path.ends_with(".md")) continue;
    for (const std::string& link : links_of(file.text)) {
      CHECK_MESSAGE(link_resolves({file, link}), file.path << " links to " << link);
    }
  }
}

TEST_CASE("cited documents exist") {
  for (const SourceFile& file : tree()) {
    if (!has_citations(file)) continue;
    for (const std::string& cited : cited_documents(file.text)) {
      CHECK_MESSAGE(citation_resolves({file, cited}), file.path << " cites " << cited);
    }
  }
}

// Adds TOPIC-CASE for each function test_CASE() in a file TOPIC_test.py.
void add_python_cases(const SourceFile& file, std::set<std::string>* known) {
  const std::string name = fs::path(file.path).filename();
  if (!name.ends_with("_test.py")) return;
  const std::string_view before = "\ndef test_";
  for (size_t at = 0; (at = file.text.find(before, at)) != std::string::npos;) {
    at += before.size();
    std::string found =
        name.substr(0, name.rfind("test.py")) + file.text.substr(at, file.text.find('(', at) - at);
    std::ranges::replace(found, '_', '-');
    known->insert(found);
  }
}

TEST_CASE("cited cases exist") {
  // Storage cases, threads and scripts have names of the same form as cluster cases.
  std::set<std::string> known;
  for (const SourceFile& file : tree()) {
    known.insert(fs::path(file.path).filename());
    add_python_cases(file, &known);
    if (!is_code(file.path) || !has_citations(file)) continue;
    // In a cluster test, the scratch directory is often named after the case.
    const char* before = file.path.starts_with("tests/cluster/") ? "TEST_CASE(\"" : "\"";
    for (const std::string& name : names_between(file.text, before, "\"", 2)) known.insert(name);
  }
  for (const SourceFile& file : tree()) {
    if (!has_citations(file)) continue;
    for (const std::string& cited : cited_cases(file.text)) {
      const bool exists = std::ranges::any_of(known, [&](const std::string& name) {
        return ::fnmatch(cited.c_str(), name.c_str(), 0) == 0;
      });
      CHECK_MESSAGE(exists, file.path << " cites " << cited);
    }
  }
}

TEST_CASE("references are extracted from text") {
  CHECK(links_of("a [b](c.md) [d](e#f)\n```\n[x](y)\n```\n[z](#q) [u](https://v)") ==
        Names{"c.md", "e#f", "#q"});
  CHECK(anchors_of("# A `b_c`, d-e\n```\n# no\n```\n## F\n### F") ==
        Names{"a-b_c-d-e", "f", "f-1"});
  CHECK(cited_documents("(a/b.md), c.md#d. *.md e.md5 https://f/g.md h.md.") ==
        Names{"a/b.md", "c.md#d", "h.md"});
  CHECK(cited_cases("`a-b-*` `c-d` `--e-f` cluster.g-h cluster.boot() --test-case=i-j") ==
        Names{"a-b-*", "g-h", "i-j"});
}

TEST_CASE("broken references are detected") {
  const SourceFile from{"docs/x.md", ""};
  CHECK(link_resolves({from, "../tests/README.md#tests"}));
  CHECK_FALSE(link_resolves({from, "../tests/README.md#no-such-heading"}));
  CHECK_FALSE(link_resolves({from, "PITFALLS.md"}));
  CHECK(citation_resolves({from, "PITFALLS.md"}));
  CHECK_FALSE(citation_resolves({from, "FALLS.md"}));
}

}  // namespace
}  // namespace kvstore::tidy::references_test
