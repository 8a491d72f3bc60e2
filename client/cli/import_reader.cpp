#include "import_reader.hpp"

#include <streambuf>
#include <utility>

#include <kvstore/sdk/text/base64.hpp>

#include "json_out.hpp"

namespace kvstore::cli {
namespace {

constexpr size_t kImportBufferBytes = size_t{256} << 10;

}  // namespace

// A stream buffer that counts the bytes consumed.
class ImportReader::Buffer final : public std::streambuf {
 public:
  explicit Buffer(std::istream& in) : in_(in), chunk_(kImportBufferBytes, '\0') {}

  uint64_t taken() const { return before_ + static_cast<uint64_t>(gptr() - eback()); }

 protected:
  int_type underflow() override {
    before_ += static_cast<uint64_t>(egptr() - eback());
    in_.read(chunk_.data(), static_cast<std::streamsize>(chunk_.size()));
    setg(chunk_.data(), chunk_.data(), chunk_.data() + in_.gcount());
    return gptr() == egptr() ? traits_type::eof() : traits_type::to_int_type(*gptr());
  }

 private:
  std::istream& in_;
  std::string chunk_;
  uint64_t before_ = 0;  // the bytes before the chunk
};

// Handles the nlohmann::json::sax_parse() events of one JSON document.
class ImportReader::Parser final : public nlohmann::json_sax<Json> {
 public:
  Parser(ImportReader& reader, const Buffer& buffer, const Sink& sink)
      : reader_(reader), buffer_(buffer), sink_(sink) {}

  // Empty if the sink stopped the parse.
  const std::optional<std::string>& error() const { return error_; }

  bool start_array(std::size_t) override {
    ++depth_;
    if (dialect_ == Dialect::kUnknown) dialect_ = Dialect::kConsul;
    return !in_entry_ || unknown();
  }
  bool end_array() override {
    --depth_;
    return true;
  }

  bool start_object(std::size_t) override {
    ++depth_;
    if (in_entry_) return unknown();
    begins_at_ = buffer_.taken() - 1;
    const bool begins = (dialect_ == Dialect::kConsul && depth_ == 2) ||
                        (dialect_ == Dialect::kEtcd && depth_ == 3 && in_kvs_);
    if (begins) begin_entry();
    return true;
  }
  bool key(std::string& name) override {
    if (dialect_ == Dialect::kUnknown) {
      const bool is_etcd = name == "header" || name == "kvs" || name == "count" || name == "more";
      dialect_ = is_etcd ? Dialect::kEtcd : Dialect::kList;
      if (!is_etcd) begin_entry();
    }
    if (depth_ == 1) in_kvs_ = name == "kvs";
    field_ = std::move(name);
    return true;
  }
  bool end_object() override {
    --depth_;
    if (!in_entry_) return true;
    in_entry_ = false;
    // etcd omits empty values.
    has_value_ |= dialect_ == Dialect::kEtcd;
    if (entry_.key.empty()) return fail("it has no key");
    if (!has_value_) return fail("it has no value");
    ++reader_.entries_;
    reader_.bytes_ = buffer_.taken();
    return sink_(entry_);
  }

  bool string(std::string& text) override {
    if (!in_entry_) return outside();
    if (field_ == "key" && dialect_ != Dialect::kEtcd) {
      entry_.key = std::move(text);
      return true;
    }
    const bool is_key = field_ == (dialect_ == Dialect::kEtcd ? "key" : "key_base64");
    if (!is_key && field_ != "value") return unknown();
    auto bytes = sdk::base64_decode(text);
    if (!bytes) return fail("field '" + field_ + "' is not base64");
    (is_key ? entry_.key : entry_.value) = std::move(*bytes);
    has_value_ |= !is_key;
    return true;
  }
  bool number_unsigned(number_unsigned_t number) override {
    if (!in_entry_) return outside();
    const bool is_consul = dialect_ == Dialect::kConsul;
    if (is_consul && field_ == "flags") {
      entry_.flags = number;
    } else if (!is_consul && field_ == "lease") {
      entry_.lease = number;
    } else if (dialect_ == Dialect::kList && field_ == "ttl_ms") {
      entry_.ttl = std::chrono::milliseconds(static_cast<int64_t>(number));
    } else if (is_consul || (field_ != "create_revision" && field_ != "mod_revision" &&
                             field_ != "version" && field_ != "value_bytes")) {
      return unknown();
    }
    return true;
  }
  bool null() override {
    if (!in_entry_) return outside();
    return field_ == "value" ? fail("its value was omitted: export with list --all") : unknown();
  }
  bool boolean(bool) override { return in_entry_ ? unknown() : outside(); }
  bool number_integer(number_integer_t) override { return in_entry_ ? unknown() : outside(); }
  bool number_float(number_float_t, const std::string&) override {
    return in_entry_ ? unknown() : outside();
  }
  bool binary(binary_t&) override { return unknown(); }

  bool parse_error(std::size_t, const std::string&, const Json::exception& e) override {
    // Drop the position in the message.  It is relative to this document, not to the input.
    const std::string_view what = e.what();
    const size_t begin = what.find("syntax error");
    begins_at_ = buffer_.taken();
    return fail(std::string(begin == std::string_view::npos ? what : what.substr(begin)));
  }

 private:
  enum class Dialect { kUnknown, kList, kConsul, kEtcd };

  void begin_entry() {
    entry_ = {};
    entry_.number = reader_.entries_ + 1;
    in_entry_ = true;
    has_value_ = false;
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
    return fail("field '" + field_ + "' is unknown or has the wrong type");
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
  std::string field_;
  bool in_kvs_ = false;  // of an etcd document
  bool in_entry_ = false, has_value_ = false;
  uint64_t begins_at_ = 0;
  ImportEntry entry_;
  std::optional<std::string> error_;
};

std::optional<std::string> ImportReader::read(const Sink& sink) {
  Buffer buffer(in_);
  std::istream counted(&buffer);
  while (counted >> std::ws, counted.peek() != std::istream::traits_type::eof()) {
    Parser parser(*this, buffer, sink);
    if (!Json::sax_parse(counted, &parser, Json::input_format_t::json, /*strict=*/false)) {
      return parser.error();
    }
  }
  bytes_ = buffer.taken();
  if (in_.bad()) return "cannot read to the end of the input";
  return std::nullopt;
}

}  // namespace kvstore::cli
