// Reads a JSON body as it arrives, without building a document.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace kvstore::http {

struct JsonScalar {
  enum class Kind : uint8_t { kString, kUnsigned, kBoolean, kOther };
  Kind kind = Kind::kOther;
  std::string text = {};
  uint64_t number = 0;
  bool boolean = false;
};

// A subclass gets the parts of the document in order, and throws ApiError for one that it refuses.
class JsonReader {
 public:
  JsonReader();
  virtual ~JsonReader();

  // Throws ApiError(400), after which it must not be called again.
  void read(std::string_view piece, bool is_last);

 private:
  virtual void on_open(bool is_object) = 0;
  virtual void on_close() = 0;
  virtual void on_name(std::string name) = 0;
  // A string arrives in pieces, which may split a character.
  virtual void on_string(std::string_view piece, bool is_last) = 0;
  virtual void on_scalar(JsonScalar value) = 0;  // other than a string

  struct Parser;
  const std::unique_ptr<Parser> parser_;
  size_t offset_ = 0, mark_bytes_ = 0;  // in the body; of a leading byte-order mark
};

}  // namespace kvstore::http
