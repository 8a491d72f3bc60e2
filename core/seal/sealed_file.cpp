#include "seal/sealed_file.hpp"

#include <algorithm>
#include <utility>

#include <fmt/core.h>

#include "base/codec.hpp"
#include "base/crc32c.hpp"

namespace kvstore::seal {
namespace {

constexpr Bytes kMagic = "KVSSEAL\n";
constexpr uint32_t kFileFormat = 1;
// Magic, format u32 and file id.
constexpr size_t kIdentityBytes = kMagic.size() + 4 + kSaltBytes;
// The header continues with a sealed empty message and a checksum.  The checksum distinguishes a
// damaged header from a wrong key.
constexpr size_t kFileHeaderBytes = kIdentityBytes + kOverheadBytes + 4;
constexpr size_t kFrameSizeBytes = 4;
constexpr uint32_t kLastFrame = uint32_t{1} << 31;

std::string frame_position(uint64_t number, bool is_last) {
  std::string out;
  Encoder encoder(&out);
  encoder.u64(number);
  encoder.u8(is_last ? 1 : 0);
  return out;
}

Status damaged_frame(uint64_t number) {
  return corrupt(fmt::format("encrypted frame {} is damaged or out of order", number));
}

}  // namespace

FileWriter::FileWriter(KeyPtr key) : key_(std::move(key)), header_(kMagic) {
  Encoder encoder(&header_);
  encoder.u32(kFileFormat);
  const Salt id = random_salt();
  encoder.raw({id.data(), id.size()});
  char key_check[kOverheadBytes];
  sealer_.seal(*key_, {header_}, {}, key_check);
  encoder.raw({key_check, sizeof key_check});
  encoder.u32(crc32c(0, header_));
}

void FileWriter::begin_output() {
  out_.clear();
  if (!std::exchange(wrote_header_, true)) out_ = header_;
}

void FileWriter::add_frame(bool is_last) {
  Encoder(&out_).u32(static_cast<uint32_t>(plain_.size()) | (is_last ? kLastFrame : 0));
  const size_t at = out_.size();
  out_.resize(at + plain_.size() + kOverheadBytes);
  sealer_.seal(*key_, {header_, frame_position(frames_++, is_last)}, {plain_}, &out_[at]);
  plain_.clear();
}

Bytes FileWriter::feed(Bytes piece) {
  begin_output();
  while (!piece.empty()) {
    const Bytes part = piece.substr(0, kFrameBytes - plain_.size());
    plain_ += part;
    piece.remove_prefix(part.size());
    if (plain_.size() == kFrameBytes) add_frame(/*is_last=*/false);
  }
  return out_;
}

Bytes FileWriter::finish() {
  begin_output();
  add_frame(/*is_last=*/true);
  return out_;
}

FileReader::FileReader(KeyPtr key, std::string option)
    : key_(std::move(key)), option_(std::move(option)), wanted_(kMagic.size()) {}

Status FileReader::feed(Bytes piece, Sink sink) {
  while (status_.ok() && !piece.empty()) {
    if (step_ == Step::kPlain) return status_ = sink(piece);
    if (step_ == Step::kEnd) return status_ = corrupt("bytes after the last encrypted frame");
    const Bytes part = piece.substr(0, wanted_ - buffer_.size());
    buffer_ += part;
    piece.remove_prefix(part.size());
    if (buffer_.size() == wanted_) status_ = take(sink);
  }
  return status_;
}

Status FileReader::finish(Sink sink) {
  if (!status_.ok() || step_ == Step::kEnd || step_ == Step::kPlain) return status_;
  if (key_ == nullptr) return status_ = take_magic(sink);
  return status_ = corrupt(fmt::format("the encrypted file is truncated after {} frames", frames_));
}

Status FileReader::expect(Step step, size_t bytes) {
  step_ = step;
  wanted_ = bytes;
  buffer_.clear();
  return Status();
}

Status FileReader::take(Sink sink) {
  if (step_ == Step::kMagic) return take_magic(sink);
  if (step_ == Step::kHeader) return take_header();
  if (step_ == Step::kFrame) return take_frame(sink);
  const uint32_t word = Decoder(buffer_).u32();
  const size_t size = word & ~kLastFrame;
  is_last_ = (word & kLastFrame) != 0;
  if (size > kFrameBytes) return damaged_frame(frames_);
  return expect(Step::kFrame, size + kOverheadBytes);
}

Status FileReader::take_magic(Sink sink) {
  const bool is_sealed = buffer_ == kMagic;
  if (is_sealed && key_ == nullptr) {
    return invalid(fmt::format("the file is encrypted: name its key with {}", option_));
  }
  // If this were accepted, anyone without the key could replace the file.
  if (!is_sealed && key_ != nullptr) {
    return invalid(fmt::format("the file is not encrypted: remove {} if you trust it", option_));
  }
  step_ = is_sealed ? Step::kHeader : Step::kPlain;
  wanted_ = kFileHeaderBytes;
  return is_sealed ? Status() : sink(buffer_);
}

Status FileReader::take_header() {
  header_ = buffer_;
  Decoder decoder(Bytes(header_).substr(kMagic.size()));
  if (const uint32_t format = decoder.u32(); format != kFileFormat) {
    return {Code::kUnsupported,
            fmt::format("encrypted format {} is unknown; this program reads format {}", format,
                        kFileFormat)};
  }
  decoder.raw(kSaltBytes);
  const Bytes key_check = decoder.raw(kOverheadBytes);
  if (decoder.u32() != crc32c(0, Bytes(header_).substr(0, kFileHeaderBytes - 4))) {
    return corrupt("the header of the encrypted file is damaged");
  }
  if (!opener_.open(*key_, {Bytes(header_).substr(0, kIdentityBytes)}, key_check, nullptr)) {
    return invalid(
        fmt::format("the file was encrypted with another key: name that key with {}", option_));
  }
  return expect(Step::kFrameSize, kFrameSizeBytes);
}

Status FileReader::take_frame(Sink sink) {
  plain_.resize(buffer_.size() - kOverheadBytes);
  if (!opener_.open(*key_, {header_, frame_position(frames_, is_last_)}, buffer_, plain_.data())) {
    return damaged_frame(frames_);
  }
  ++frames_;
  if (Status s = sink(plain_); !s.ok()) return s;
  return expect(is_last_ ? Step::kEnd : Step::kFrameSize, kFrameSizeBytes);
}

}  // namespace kvstore::seal
