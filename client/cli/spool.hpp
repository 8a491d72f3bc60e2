// Copies a stream to a temporary file, so that it can be read twice.
#pragma once

#include <algorithm>
#include <cstdint>
#include <istream>
#include <optional>
#include <streambuf>
#include <string>
#include <utility>

#include "common/scratch_file.hpp"

namespace kvstore::cli {

// Call fill() once, then read through a std::istream.  A failed read sets that stream's badbit.
class Spool final : public std::streambuf {
 public:
  explicit Spool(std::istream& source) : source_(source) {}

  // Copies the whole source.  After an error, all bytes can still be read, but only once.
  Status fill(uint64_t bytes_max) {
    auto file = tools::ScratchFile::create_encrypted();
    if (!file) return file.status();
    file_.emplace(std::move(*file));
    for (read_source(); !unstored_.empty(); read_source()) {
      if (bytes_ + unstored_.size() > bytes_max)
        return invalid("it has more than " + std::to_string(bytes_max) +
                       " bytes and is not a file");
      if (Status status = file_->append(unstored_); !status.ok()) return status;
      bytes_ += unstored_.size();
    }
    return Status();
  }

  // Requires that fill() has succeeded, and that all bytes have been read.
  void rewind() { offset_ = 0; }
  uint64_t bytes() const { return bytes_; }

 protected:
  int_type underflow() override {
    if (offset_ < bytes_) {
      piece_.resize(std::min<uint64_t>(tools::kPieceBytes, bytes_ - offset_));
      if (!file_->read(offset_, piece_.data(), piece_.size()))
        throw std::ios::failure("cannot read the temporary file");
      offset_ += piece_.size();
    } else {
      if (unstored_.empty()) read_source();
      piece_ = std::exchange(unstored_, {});
      if (source_.bad()) throw std::ios::failure("cannot read the input");
    }
    setg(piece_.data(), piece_.data(), piece_.data() + piece_.size());
    return piece_.empty() ? traits_type::eof() : traits_type::to_int_type(piece_[0]);
  }

 private:
  void read_source() {
    unstored_.resize(tools::kPieceBytes);
    source_.read(unstored_.data(), tools::kPieceBytes);
    unstored_.resize(static_cast<size_t>(source_.gcount()));
  }

  std::istream& source_;
  std::optional<tools::ScratchFile> file_;
  uint64_t bytes_ = 0, offset_ = 0;  // of the file
  std::string unstored_;             // the bytes that follow those in the file
  std::string piece_;
};

}  // namespace kvstore::cli
