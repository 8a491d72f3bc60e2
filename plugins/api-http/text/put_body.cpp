#include "text/put_body.hpp"

#include <utility>

#include "api_error.hpp"

namespace kvstore::http {
namespace {

ApiError wrong_shape(const std::string& what) {
  return bad_request(
      what +
      ": a JSON body is {\"value\": \"<base64>\"} or {\"text\": \"...\"}; to store the body as it "
      "is, send another Content-Type, such as application/octet-stream");
}

ApiError not_base64(const std::string& detail) {
  return bad_request("value: not valid base64" + detail +
                     ": use the field \"text\" for plain text");
}

}  // namespace

void PutBodyParser::feed(std::string_view piece, bool is_last, std::string* value) {
  is_empty_ = is_empty_ && piece.empty();
  if (is_empty_ && is_last) throw wrong_shape("the body is empty");
  value_ = value;
  read(piece, is_last);
}

void PutBodyParser::on_open(bool is_object) {
  if (!is_object || !field_.empty()) on_scalar({});
}

void PutBodyParser::on_close() {
  if (!has_value_) throw wrong_shape("value: missing");
}

void PutBodyParser::on_name(std::string name) {
  field_ = std::move(name);
  if (field_ == "key") {
    if (std::exchange(key_, "")) throw bad_request("key: the key was already specified");
  } else if (field_ != "value" && field_ != "text") {
    throw wrong_shape("unknown field \"" + field_ + "\"");
  } else if (std::exchange(has_value_, true)) {
    throw bad_request(field_ + ": the value was already specified");
  }
}

void PutBodyParser::on_string(std::string_view piece, bool is_last) {
  if (field_ == "value") {
    if (!decoder_.feed(piece, value_)) throw not_base64("");
    if (is_last && !decoder_.finish()) throw not_base64(", its length is not a multiple of 4");
  } else if (field_ == "text") {
    value_->append(piece);
  } else if (field_.empty()) {
    on_scalar({});
  } else if (key_->append(piece).size() > key_bytes_max_) {
    throw bad_request("key: too long");
  }
}

void PutBodyParser::on_scalar(JsonScalar /*value*/) {
  throw wrong_shape(field_.empty() ? "the body is not a JSON object"
                                   : field_ + ": must be a string");
}

}  // namespace kvstore::http
