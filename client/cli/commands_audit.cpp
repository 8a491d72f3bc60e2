// audit: merges and searches audit files.  core/runtime/audit/README.md describes their lines.
#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <list>
#include <tuple>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "backup/catalog.hpp"
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "kv/range.hpp"
#include "seal/sha256.hpp"

namespace kvstore::cli {
namespace audit {
namespace {

// These accept any JSON value.  They return null, "" and 0 if there is no such member.
const Json& member(const Json& object, std::string_view name) {
  static const Json kNull;
  const auto found = object.find(name);
  return found == object.end() ? kNull : *found;
}

std::string text(const Json& object, const std::string& name) {
  const Json& value = member(object, name);
  return value.is_string() ? value.get<std::string>() : "";
}

uint64_t number(const Json& object, const std::string& name) {
  const Json& value = member(object, name);
  return value.is_number_unsigned() ? value.get<uint64_t>() : 0;
}

// ---- reading

constexpr size_t kLineBytesMax = 4 << 20;

struct Source {
  std::string path;
  std::ifstream in;
  uint64_t line_number = 0;
  std::string line;
  bool is_text = true;  // the lines since the last record
  Json record;
  std::tuple<std::string, std::string, uint64_t> order;  // time, node, sequence number

  // A longer line fails the stream, which then has not reached its end.
  bool read_line() {
    static std::vector<char> buffer(kLineBytesMax + 1);
    in.getline(buffer.data(), std::ssize(buffer));
    const auto bytes = static_cast<size_t>(in.gcount());
    line.assign(buffer.data(), bytes - (in.good() ? 1 : 0));
    return !in.fail();
  }

  // Reads the next record.  Returns false at the end.  Reports and skips other lines.
  bool next(std::ostream& err) {
    while (read_line()) {
      ++line_number;
      record = sdk::parse_json<Json>(line);
      order = {text(record, "ts"), text(record, "node"), number(record, "seq")};
      if (!std::get<0>(order).empty()) return is_text = true;
      // A compressed file would otherwise get a message for each of its lines.
      if (is_text)
        err << escape(path) << ':' << line_number << ": skipped an incomplete or damaged line\n";
      is_text = is_text && sdk::is_utf8(line) && line.find('\0') == line.npos;
    }
    return false;
  }
};

// ---- selecting

std::optional<std::string> key_field(const Json& object, const std::string& name) {
  if (object.contains(name)) return text(object, name);
  if (!object.contains(name + "_base64")) return std::nullopt;
  return sdk::base64_decode(text(object, name + "_base64"));
}

// Returns nothing if the object has no range, or only hashes.
std::optional<kv::KeyInterval> interval_of(const Json& object) {
  using enum kv::Range::Kind;
  const auto make = [](kv::Range::Kind kind, std::string key) {
    return kv::KeyInterval(kv::Range{kind, std::move(key), {}});
  };
  if (member(object, "all") == true) return make(kAll, "");
  // A key that was cut stands for all keys that begin with the shown part.
  if (auto key = key_field(object, "key"))
    return make(object.contains("key_bytes") ? kPrefix : kKey, *key);
  if (auto prefix = key_field(object, "prefix")) return make(kPrefix, *prefix);
  const auto start = key_field(object, "start");
  if (!start) return std::nullopt;
  const std::string end = key_field(object, "end").value_or("");
  return kv::KeyInterval(*start, object.contains("end_bytes") ? sdk::end_of_prefix(end) : end);
}

// The condition of --key or --prefix.
class KeySearch {
 public:
  explicit KeySearch(const kv::Range& range)
      : keys_(range),
        is_key_(range.kind == kv::Range::Kind::kKey),
        hash_(seal::sha256_hex(range.key)) {}

  bool matches(const Json& record) {
    is_uncertain_ = record.contains("omitted") || record.contains("cut");
    const Json& arguments = member(record, "args");
    const auto test = [this](const Json& object) { return overlaps(object); };
    const auto any = [&](const Json& list) { return std::any_of(list.begin(), list.end(), test); };
    if (any(member(record, "ops")) || test(arguments) || any(member(arguments, "permissions")))
      return true;
    uncertain_count_ += is_uncertain_ ? 1 : 0;
    return false;
  }
  // The number of records that did not match, but whose hidden keys may.
  uint64_t uncertain_count() const { return uncertain_count_; }

 private:
  bool overlaps(const Json& object) {
    if (const std::optional<kv::KeyInterval> other = interval_of(object)) {
      const std::string& first = std::max(keys_.lower, other->lower);
      return keys_.contains(first) && other->contains(first);
    }
    for (const std::string name : {"key_sha256", "prefix_sha256", "start_sha256"}) {
      if (text(object, name) == hash_) return true;
      if (object.contains(name) && !(is_key_ && name == "key_sha256")) is_uncertain_ = true;
    }
    return false;
  }

  const kv::KeyInterval keys_;
  const bool is_key_;
  const std::string hash_;
  bool is_uncertain_ = false;
  uint64_t uncertain_count_ = 0;
};

bool is_denied(const Json& record) {
  const std::string status = text(record, "status");
  return status == "denied" || status == "unauthenticated" || record.contains("would_refuse") ||
         text(record, "code") == "too_many_logins";
}

// A failed login belongs to the user that it names.
bool is_by(const Json& record, const std::string& user) {
  if (!record.contains("status")) return false;
  if (text(record, "user") == user) return true;
  return text(record, "do") == "auth.login" && text(member(record, "args"), "user") == user;
}

bool matches(const AuditFilter& filter, const Json& record) {
  if (filter.keyspace &&
      text(record, "keyspace") != (filter.keyspace == "default" ? "" : *filter.keyspace))
    return false;
  return (!filter.revision || member(record, "revision") == *filter.revision) &&
         (!filter.user || is_by(record, *filter.user)) && (!filter.denied || is_denied(record));
}

// ---- printing

// Quotes a text that could be mistaken for several words.
std::string word(const std::string& bytes) {
  const std::string escaped = escape(bytes);
  if (!bytes.empty() && bytes != "-" && bytes.find_first_of(" \"=,[]{}") == std::string::npos)
    return escaped;
  std::string quoted = "\"";
  for (const char c : escaped) quoted.append(c == '"' ? 1 : 0, '\\').push_back(c);
  return quoted + '"';
}

// Formats objects as {name=value ...} and lists as [a, b].  Records nest only four levels deep.
std::string show(const Json& value, int depth = 0) {
  constexpr int kDepthMax = 8;
  if (value.is_string()) return word(value.get<std::string>());
  if (!value.is_structured()) return value.dump();
  if (depth == kDepthMax) return "...";
  std::vector<std::string> parts;
  for (const auto& item : value.items()) {
    const bool is_named = value.is_object() && item.key() != "op";
    parts.push_back((is_named ? word(item.key()) + "=" : "") + show(item.value(), depth + 1));
  }
  if (value.is_array()) return fmt::format("[{}]", fmt::join(parts, ", "));
  return fmt::format("{{{}}}", fmt::join(parts, " "));
}

void print_record(const Json& record, std::ostream& out) {
  constexpr std::array kColumns = {"ts", "node", "user", "from", "do", "status"};
  constexpr std::array kHidden = {"format", "seq", "api", "ms"};
  std::vector<std::string> words;
  for (const char* name : kColumns)
    words.push_back(text(record, name).empty() ? "-" : word(text(record, name)));
  for (const auto& item : record.items()) {
    if (std::ranges::count(kColumns, item.key()) + std::ranges::count(kHidden, item.key()) == 0)
      words.push_back(word(item.key()) + "=" + show(item.value()));
  }
  out << fmt::format("{}\n", fmt::join(words, " "));
}

// Selects and prints records, and counts those that the nodes did not write.
class Report {
 public:
  Report(const Options& options, Io& io) : options_(options), io_(io) {
    const AuditFilter& filter = options.audit;
    if (filter.key) search_.emplace(kv::Range{kv::Range::Kind::kKey, *filter.key, {}});
    if (filter.prefix) search_.emplace(kv::Range{kv::Range::Kind::kPrefix, *filter.prefix, {}});
  }

  void add(const Source& source) {
    const AuditFilter& filter = options_.audit;
    const Json& record = source.record;
    const std::string& time = std::get<0>(source.order);
    if (time < filter.since || (!filter.until.empty() && time >= filter.until)) return;
    lost_ += number(record, "count");
    suppressed_ += number(record, "anonymous") + number(record, "users");
    if (!matches(filter, record) || (search_ && !search_->matches(record))) return;
    has_match_ = true;
    if (options_.format == Format::kJson) {
      print_bytes((io_.out_is_terminal ? escape_json(source.line) : source.line) + '\n', io_);
    } else {
      print_record(record, io_.out);
    }
  }

  // Returns the exit code.
  int finish() {
    if (lost_ != 0) io_.err << "records lost because a buffer was full: " << lost_ << '\n';
    if (suppressed_ != 0)
      io_.err << "refused requests omitted by the rate limit: " << suppressed_ << '\n';
    if (search_ && search_->uncertain_count() != 0) {
      io_.err << "records with omitted or hashed keys that may match too: "
              << search_->uncertain_count() << '\n';
    }
    if (!has_match_)
      io_.err
          << "no record matches; writes and reads are recorded only if audit.events lists them\n";
    return has_match_ ? kExitDone : kExitNotFound;
  }

 private:
  const Options& options_;
  Io& io_;
  std::optional<KeySearch> search_;
  uint64_t lost_ = 0, suppressed_ = 0;
  bool has_match_ = false;
};

int run_audit(const Options& options, client::Client&, Io& io) {
  const auto fail_to_read = [&](const Source& source) {
    const bool is_long = source.line.size() == kLineBytesMax;
    return fail_locally(options, io,
                        "cannot read " + source.path + ": " +
                            (is_long ? "a line is longer than 4 MiB" : std::strerror(errno)));
  };
  std::list<Source> sources;
  for (const std::string& path : options.audit.files) {
    Source& source = sources.emplace_back();
    source.path = path;
    source.in.open(path, std::ios::binary);
    if (source.next(io.err)) continue;
    if (!source.is_text)
      return fail_locally(options, io,
                          path + " is not text in UTF-8; if it is compressed, decompress it first");
    if (!source.in.eof()) return fail_to_read(source);
    sources.pop_back();
  }
  Report report(options, io);
  while (!sources.empty() && io.out) {
    const auto oldest = std::ranges::min_element(sources, {}, &Source::order);
    report.add(*oldest);
    if (oldest->next(io.err)) continue;
    if (!oldest->in.eof()) return fail_to_read(*oldest);
    sources.erase(oldest);
  }
  return report.finish();
}

// ---- options

// Sets `time` in the format of the records.
void add_time(CLI::App& app, const std::string& name, std::string& time, const std::string& help) {
  const auto parse = [name, &time](const std::string& given) {
    time = backup::time_text(require_time(name, given));
  };
  app.add_option_function<std::string>(name, parse, help)->type_name("TIME");
}

}  // namespace
}  // namespace audit

void add_audit_command(CLI::App& app, Options& options) {
  AuditFilter& filter = options.audit;
  CLI::App& command = add_command(app, options, "audit", audit::run_audit,
                                  "Search the audit files of one or more nodes");
  const auto add_text = [&](const char* name, std::optional<std::string>& value, const char* help) {
    const auto set = [&value](const std::string& given) { value = given; };
    return command.add_option_function<std::string>(name, set, help);
  };
  add_argument(command, "FILE", filter.files, "Audit files, in any order");
  add_number(command, "--revision", filter.revision, "Only the request that made this revision");
  add_text("--user", filter.user, "Only requests of this user; '' selects anonymous requests")
      ->type_name("NAME");
  add_text("--keyspace", filter.keyspace, "Only requests in this keyspace")
      ->check(check_keyspace_name)
      ->type_name("NAME");
  CLI::Option* key =
      add_text("--key", filter.key, "Only requests that cover this key")->type_name("KEY");
  add_text("--prefix", filter.prefix, "Only requests that cover a key with this prefix")
      ->type_name("PREFIX")
      ->excludes(key);
  audit::add_time(command, "--since", filter.since,
                  "Only from this time, such as 2026-03-01T12:30 (UTC) or an age such as 2h");
  audit::add_time(command, "--until", filter.until, "Only before this time");
  command.add_flag("--denied", filter.denied,
                   "Only requests that were refused, or would be if auth were on");
  command.callback([&options, &filter, &app] {
    require(filter.until.empty() || filter.since <= filter.until, "--since is after --until");
    // Before the command, these are the global options.
    if (is_typed(app, "--keyspace") && !filter.keyspace) filter.keyspace = options.keyspace;
    if (is_typed(app, "--user") && !filter.user) filter.user = options.security.user;
    options.security.user.clear();
  });
}

}  // namespace kvstore::cli
