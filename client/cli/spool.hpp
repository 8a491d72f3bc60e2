// Copies a stream to a temporary file, so that it can be read twice.  The stream may come from an
// encrypted backup, so the file is encrypted with a key that is never stored.
#pragma once

#include <cstdint>
#include <istream>
#include <optional>
#include <streambuf>
#include <string>
#include <utility>
#include <vector>

#include "common/scratch_file.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::cli {

// Call fill() once, then read through a std::istream.  A failed read sets that stream's badbit.
class Spool final : public std::streambuf {
 public:
  explicit Spool(std::istream& source) : source_(source) {}

  // Copies the whole source.  After an error, all bytes can still be read, but only once.
  Status fill(uint64_t bytes_max) {
    auto file = tools::ScratchFile::create();
    if (!file) return file.status();
    file_.emplace(std::move(*file));
    for (read_source(); !unstored_.empty(); read_source()) {
      if (bytes_ + unstored_.size() > bytes_max)
        return invalid("it has more than " + std::to_string(bytes_max) +
                       " bytes and is not a file");
      seal::FileWriter encrypter(key_);
      std::string sealed(encrypter.feed(unstored_));
      sealed += encrypter.finish();
      if (Status status = file_->append(sealed); !status.ok()) return status;
      ends_.push_back(file_->bytes());
      bytes_ += unstored_.size();
    }
    return Status();
  }

  // Requires that fill() has succeeded, and that all bytes have been read.
  void rewind() { next_ = 0; }
  uint64_t bytes() const { return bytes_; }

 protected:
  int_type underflow() override {
    if (next_ < ends_.size()) {
      if (!read_piece(next_++)) throw std::ios::failure("cannot read the temporary file");
    } else {
      if (unstored_.empty()) read_source();
      piece_ = std::exchange(unstored_, {});
      if (source_.bad()) throw std::ios::failure("cannot read the input");
    }
    setg(piece_.data(), piece_.data(), piece_.data() + piece_.size());
    return piece_.empty() ? traits_type::eof() : traits_type::to_int_type(piece_[0]);
  }

 private:
  bool read_piece(size_t number) {
    const uint64_t begin = number == 0 ? 0 : ends_[number - 1];
    std::string sealed(ends_[number] - begin, '\0');
    piece_.clear();
    const auto append = [this](Bytes plaintext) {
      piece_ += plaintext;
      return Status();
    };
    seal::FileReader decrypter(key_, "");
    return file_->read(begin, sealed.data(), sealed.size()) &&
           decrypter.feed(sealed, append).ok() && decrypter.finish(append).ok();
  }

  void read_source() {
    unstored_.resize(tools::kPieceBytes);
    source_.read(unstored_.data(), tools::kPieceBytes);
    unstored_.resize(static_cast<size_t>(source_.gcount()));
  }

  std::istream& source_;
  std::optional<tools::ScratchFile> file_;
  const seal::KeyPtr key_ = seal::Key::random();
  std::vector<uint64_t> ends_;  // of the pieces in the file, which are sealed separately
  size_t next_ = 0;             // the piece to read
  uint64_t bytes_ = 0;          // of their plaintext
  std::string unstored_;        // the bytes that follow those in the file
  std::string piece_;
};

}  // namespace kvstore::cli
