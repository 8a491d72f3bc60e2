#include "import_reader.hpp"

#include <algorithm>
#include <streambuf>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json_input.hpp>

#include "export_lines.hpp"
#include "json_out.hpp"

namespace kvstore::cli {
namespace {

constexpr size_t kImportBufferBytes = size_t{256} << 10;
// Enough for a mark, and to explain a syntax error.
constexpr size_t kContextBytes = 256;
constexpr int kImportDepthMax = 8;
constexpr const char* kHowToExport =
    "exports come from kvstore-client export, Consul's GET /v1/kv/?recurse, or "
    "etcdctl get --prefix \"\" -w json";
constexpr const char* kHowToList = R"(--delete needs one {"key":"NAME"} on each line)";
constexpr const char* kHowToSeeSessions =
    "consul kv export does not show which keys belong to sessions, so they would never expire: "
    "import the response to Consul's GET /v1/kv/?recurse, or name them with --exclude-prefix";
// The flags with which Consul's client library marks the keys of its locks and semaphores.
constexpr uint64_t kConsulLockFlags = 0x2ddccbc058a50c18,
                   kConsulSemaphoreFlags = 0xe0f69a2baa414de0;

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::count(names, name) != 0;
}

bool is_ignored_number(std::string_view field) {
  return is_one_of(field, {"create_revision", "mod_revision", "version", "value_bytes",
                           "CreateIndex", "ModifyIndex", "LockIndex"});
}

}  // namespace

// A stream buffer that knows its position, and keeps the bytes that were consumed last.
class ImportReader::Buffer final : public std::streambuf {
 public:
  explicit Buffer(const ImportReader& reader) : reader_(reader) {}

  uint64_t taken() const { return before_ + recent().size(); }
  std::string_view recent() const { return {eback(), gptr()}; }
  // Of the byte that was consumed last.
  sdk::TextPosition position() const {
    return position_.after(recent().substr(0, recent().size() - 1));
  }
  // If true, the buffer reports the end of the input, because the parser holds a whole string.
  bool is_entry_too_large() const {
    return taken() - reader_.bytes_ > reader_.rules_.entry_bytes_max;
  }

 protected:
  int_type underflow() override {
    if (is_entry_too_large()) return traits_type::eof();
    const size_t kept = std::min(chunk_.size(), kContextBytes), dropped = chunk_.size() - kept;
    position_ = position_.after(recent().substr(0, dropped));
    before_ += dropped;
    chunk_.erase(0, dropped).resize(kept + kImportBufferBytes);
    reader_.in_.read(chunk_.data() + kept, kImportBufferBytes);
    chunk_.resize(kept + static_cast<size_t>(reader_.in_.gcount()));
    setg(chunk_.data(), chunk_.data() + kept, chunk_.data() + chunk_.size());
    return gptr() == egptr() ? traits_type::eof() : traits_type::to_int_type(*gptr());
  }

 private:
  const ImportReader& reader_;
  std::string chunk_;
  uint64_t before_ = 0;         // the bytes before the chunk
  sdk::TextPosition position_;  // of the chunk
};

// Handles the nlohmann::json::sax_parse() events of one JSON document.
class ImportReader::Parser final : public nlohmann::json_sax<Json> {
 public:
  Parser(ImportReader& reader, const Buffer& buffer, const Sink& sink)
      : reader_(reader), buffer_(buffer), sink_(sink) {}

  // Empty if the sink stopped the parse.
  const std::optional<std::string>& error() const { return error_; }

  bool start_array(std::size_t) override {
    if (dialect_ == Dialect::kUnknown) dialect_ = Dialect::kArray;
    return in_entry_ ? unknown() : descend();
  }
  bool end_array() override {
    --depth_;
    return true;
  }

  bool start_object(std::size_t) override {
    if (in_entry_) return unknown();
    if (!descend()) return false;
    begins_at_ = buffer_.taken() - 1;
    const bool begins = (dialect_ == Dialect::kArray && depth_ == 2) ||
                        (dialect_ == Dialect::kEtcd && depth_ == 3 && section_ == "kvs");
    if (begins) begin_entry();
    return true;
  }
  bool key(std::string& name) override {
    if (dialect_ == Dialect::kUnknown) {
      const bool is_etcd = is_one_of(name, {"header", "kvs", "count", "more"});
      dialect_ = is_etcd ? Dialect::kEtcd : Dialect::kList;
      if (!is_etcd) begin_entry();
    }
    if (depth_ == 1) section_ = name;
    // Other fields are either ignored or refused at once, so these lists stay short.
    if (in_entry_ || (depth_ == 1 && is_one_of(name, {"kvs", "count", "more"}))) {
      std::vector<std::string>& seen = in_entry_ ? fields_ : sections_;
      if (std::ranges::count(seen, name) != 0)
        return fail(buffer_.position().text() + ": " + sdk::explain_repeated_key<Json>(name));
      seen.push_back(name);
    }
    field_ = std::move(name);
    return true;
  }
  bool end_object() override {
    --depth_;
    if (in_entry_) return end_entry();
    if (dialect_ == Dialect::kUnknown) return fail("it has no key");
    return dialect_ != Dialect::kEtcd || depth_ != 0 || end_dump();
  }

  bool string(std::string& text) override {
    const bool is_etcd = dialect_ == Dialect::kEtcd;
    if (is_etcd && !(in_entry_ && is_one_of(field_, {"key", "value"}))) {
      // etcd's gateway writes numbers as strings.
      if (const auto number = sdk::parse_number<uint64_t>(text)) return number_unsigned(*number);
      return in_entry_ ? unknown() : outside();
    }
    if (!in_entry_) return outside();
    if (field_ == "keyspace") {
      entry_.keyspace = std::move(text);
      return true;
    }
    if (field_ == "Session") {
      if (!text.empty()) entry_.lease = 1;  // Consul's ids are not numbers
      return true;
    }
    const bool is_key = is_one_of(field_, {"key", "Key", "key_base64"});
    if (!is_key && !is_one_of(field_, {"value", "Value", "text"})) return unknown();
    const bool is_plain = !is_etcd && is_one_of(field_, {"key", "Key", "text"});
    auto bytes = is_plain ? std::optional(std::move(text)) : sdk::base64_decode(text);
    if (!bytes) return fail("field '" + field_ + "' is not base64");
    return set(is_key, std::move(*bytes));
  }
  bool number_unsigned(number_unsigned_t number) override {
    const bool is_revision = in_entry_ ? field_ == "mod_revision" : field_ == "revision";
    if (dialect_ == Dialect::kEtcd && is_revision)
      reader_.etcd_revision_ = std::max(reader_.etcd_revision_, number);
    if (!in_entry_) {
      if (depth_ == 1 && field_ == "count") count_ = number;
      return outside();
    }
    if (field_ == "flags") {
      if (reader_.rules_.needs_sessions) return fail(kHowToSeeSessions);
      if (number == kConsulLockFlags || number == kConsulSemaphoreFlags) entry_.lease = 1;
      entry_.flags = number;
    } else if (field_ == "Flags") {
      entry_.flags = number;
    } else if (field_ == "lease") {
      entry_.lease = number;
    } else if (field_ == "ttl_ms" && number <= INT64_MAX) {
      entry_.ttl = std::chrono::milliseconds(static_cast<int64_t>(number));
    } else if (!is_ignored_number(field_)) {
      return unknown();
    }
    return true;
  }
  bool null() override {
    if (!in_entry_) return outside();
    if (field_ == "Value") return set(/*is_key=*/false, "");
    return field_ == "value" ? fail("its value was omitted: export with list --all") : unknown();
  }
  bool boolean(bool value) override {
    if (in_entry_) return unknown();
    if (depth_ == 1 && field_ == "more") has_more_ = value;
    return outside();
  }
  bool number_integer(number_integer_t) override { return in_entry_ ? unknown() : outside(); }
  bool number_float(number_float_t, const std::string&) override {
    return in_entry_ ? unknown() : outside();
  }
  bool binary(binary_t&) override { return unknown(); }

  bool parse_error(std::size_t, const std::string&, const Json::exception& e) override {
    // The position in the message is relative to this document, not to the input.
    begins_at_ = buffer_.taken();
    const bool is_unknown = dialect_ == Dialect::kUnknown && reader_.entries_ == 0;
    return fail(buffer_.position().text() + ": " +
                sdk::explain_json_error("the file", sdk::json_error_cause(e.what())) +
                (is_unknown
                     ? std::string("; ") + (reader_.rules_.is_key_list ? kHowToList : kHowToExport)
                     : ""));
  }

 private:
  enum class Dialect { kUnknown, kList, kArray, kEtcd };

  bool descend() { return ++depth_ <= kImportDepthMax || fail("it is nested too deeply"); }
  void begin_entry() {
    entry_ = {};
    entry_.number = reader_.entries_ + 1;
    in_entry_ = true;
    has_key_ = has_value_ = false;
    fields_.clear();
  }
  bool set(bool is_key, std::string bytes) {
    if (std::exchange(is_key ? has_key_ : has_value_, true))
      return fail(is_key ? "it has two keys" : "it has two values");
    (is_key ? entry_.key : entry_.value) = std::move(bytes);
    return true;
  }
  bool end_entry() {
    in_entry_ = false;
    if (entry_.key.empty()) return fail("it has no key");
    const bool is_key_list = reader_.rules_.is_key_list;
    if (is_key_list && has_value_) return fail("it has a value, but --delete needs a list of keys");
    // etcd omits empty values.
    if (!has_value_ && !is_key_list && dialect_ != Dialect::kEtcd) return fail("it has no value");
    // Only the order of the fields shows that the key of such an entry is base64.
    if (dialect_ != Dialect::kEtcd && fields_.size() >= 5 && fields_[1] == "create_revision" &&
        fields_[4] == "value" && sdk::base64_decode(entry_.key))
      return fail("this is an entry of etcd: import the whole dump, with \"kvs\"");
    if (dialect_ == Dialect::kList) read_mark();
    ++entries_;
    has_values_ |= !entry_.value.empty();
    ++reader_.entries_;
    reader_.bytes_ = buffer_.taken();
    return sink_(entry_);
  }
  void read_mark() {
    const std::string_view line = buffer_.recent().substr(0, buffer_.recent().size() - 1);
    const size_t last = line.find_last_not_of(" \t");
    if (last == line.npos || line[last] == '\n') return;  // indentation
    const auto keys = parse_export_mark(line.substr(last + 1));
    if (!keys) return;
    reader_.exported_ += *keys;
    if (*keys != 1) reader_.open_exports_ += *keys == 0 ? 1 : -1;
  }
  // Only "more" shows that keys are missing: a filter such as jq leaves "count" unchanged.
  bool end_dump() {
    if (entries_ != 0 && !has_values_ && !reader_.rules_.allow_keys_only) {
      error_ =
          "no entry has a value: make the dump without --keys-only, or pass --keys-only to "
          "import empty values";
      return false;
    }
    // A page may begin with the last key of the previous one.
    const uint64_t missing = reader_.missing_keys_;
    if (missing == 0) reader_.dump_keys_ = count_;
    if (missing != 0 && count_ != missing && count_ != missing + 1) return true;
    reader_.missing_keys_ = has_more_ ? std::max(count_, entries_ + 1) - entries_ : 0;
    return true;
  }
  // Handles a value outside any entry.
  bool outside() {
    if (dialect_ == Dialect::kEtcd) return true;
    begins_at_ = buffer_.taken();
    return fail("expected an object with a key and a value");
  }
  bool unknown() {
    if (field_ == "export_failed") return fail("the export failed here, so keys are missing");
    if (field_ == "items") return fail("this is a page of keys: export with list --all");
    if (field_ == "end")
      return fail("this is a streamed list of the HTTP API; " + std::string(kHowToExport));
    const bool is_known = is_ignored_number(field_) ||
                          is_one_of(field_, {"key", "Key", "key_base64", "value", "Value", "text",
                                             "Session", "flags", "Flags", "lease", "ttl_ms"});
    return fail(buffer_.position().text() + ": field '" + field_ +
                (is_known ? "' has the wrong type" : "' is unknown"));
  }
  bool fail(const std::string& message) {
    error_ = "entry " + std::to_string(reader_.entries_ + 1) + ", byte " +
             std::to_string(begins_at_) + ": " + message;
    return false;
  }

  ImportReader& reader_;
  const Buffer& buffer_;
  const Sink& sink_;
  Dialect dialect_ = Dialect::kUnknown;
  int depth_ = 0;
  std::string field_, section_;                 // the current field, and the one at the top level
  std::vector<std::string> fields_, sections_;  // those seen in the entry, and at the top level
  bool in_entry_ = false, has_key_ = false, has_value_ = false;
  uint64_t entries_ = 0, count_ = 0;  // of an etcd document: actual and declared
  bool has_values_ = false, has_more_ = false;
  uint64_t begins_at_ = 0;
  ImportEntry entry_;
  std::optional<std::string> error_;
};

std::optional<std::string> ImportReader::read(const Sink& sink) {
  Buffer buffer(*this);
  std::istream counted(&buffer);
  while (counted >> std::ws, counted.peek() != std::istream::traits_type::eof()) {
    Parser parser(*this, buffer, sink);
    if (!Json::sax_parse(counted, &parser, Json::input_format_t::json, /*strict=*/false)) {
      if (buffer.is_entry_too_large() || in_.bad()) break;
      return parser.error();
    }
  }
  if (buffer.is_entry_too_large()) {
    return "entry " + std::to_string(entries_ + 1) + " has more than " +
           std::to_string(rules_.entry_bytes_max) + " bytes";
  }
  bytes_ = buffer.taken();
  if (in_.bad()) return "cannot read to the end of the input";
  if (rules_.allow_partial) return std::nullopt;
  if (open_exports_ > 0) {
    return "the export is truncated: its end is missing after " + count_text(entries_, "key") +
           ". Export again, or pass --allow-partial if you removed its last line on purpose";
  }
  if (missing_keys_ != 0) {
    const uint64_t keys = std::max(dump_keys_, missing_keys_);
    return "the dump has " + std::to_string(keys - missing_keys_) + " of " + std::to_string(keys) +
           " keys: make it without --limit, or pass --allow-partial";
  }
  return std::nullopt;
}

}  // namespace kvstore::cli
