#include "snapshot_input.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include <fcntl.h>

#include "base/codec.hpp"
#include "etcd/archive.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::cli {
namespace {

// Both the plain and the encrypted files of kvstore begin with these letters.
bool may_be_snapshot(Bytes head) {
  return head.starts_with("KVS") || etcd::Bolt::has_magic(head);
}

Status read_up_to(size_t bytes, std::istream& in, std::string* out) {
  out->resize(bytes);
  in.read(out->data(), static_cast<std::streamsize>(bytes));
  out->resize(static_cast<size_t>(in.gcount()));
  return in.bad() ? tools::file_error("cannot read the file") : Status();
}

}  // namespace

Result<SnapshotInput> SnapshotInput::open(const std::string& path, Io& io, bool is_read_twice) {
  SnapshotInput input;
  if (Status s = input.open_source(path, io); !s.ok()) return s;
  const bool is_plain = may_be_snapshot(input.head_);
  const bool is_packed = !is_plain && etcd::is_archive(input.head_);
  Status status;
  if (!is_plain && !is_packed && !input.head_.empty()) {
    status = corrupt(
        "not a kvstore snapshot, a file of etcd, or either of them in gzip or zip: unpack other "
        "formats first, or through a pipe with - as FILE");
  } else if (input.stream_ && (is_packed || input.is_etcd() || input.needs_selection() ||
                               (is_plain && is_read_twice))) {
    // Refuse a wrong header before a pipe fills the disk.
    if (input.head_.starts_with("KVSFILE\n")) status = wire::SnapshotFileReader().feed(input.head_);
    if (status.ok())
      status = input.copy_from([&](tools::ByteSink sink) { return input.read_stream(sink); });
  }
  if (status.ok() && is_packed) status = input.unpack();
  if (!status.ok()) return input.named(status);
  return input;
}

Result<SnapshotInput> SnapshotInput::open(const Options& options, const seal::KeyPtr& key, Io& io,
                                          bool is_read_twice) {
  Result<SnapshotInput> input = open(options.file, io, is_read_twice);
  if (!input || !input->needs_selection()) return input;
  if (Status s = input->read_trailer(key); !s.ok()) return input->named(s);
  if (options.keyspace.empty()) return input;
  if (Status s = input->select(options.keyspace); !s.ok()) return s;
  io.err << "The file has all keyspaces, but only '" << options.keyspace << "' is used.\n";
  return input;
}

std::string cluster_snapshot_trailer(const backup::Manifest& manifest, const seal::KeyPtr& key) {
  std::string trailer = backup::encode_manifest(manifest);
  if (key) {
    seal::FileWriter encrypter(key);
    trailer = encrypter.feed(trailer);
    trailer += encrypter.finish();
  }
  Encoder(&trailer).u32(static_cast<uint32_t>(trailer.size()));
  return trailer;
}

Status SnapshotInput::read_trailer(const seal::KeyPtr& key) {
  const auto damaged = [] { return corrupt("the file is incomplete or damaged"); };
  const uint64_t end = bytes_ - sizeof(uint32_t);
  std::string size, stored, text;
  if (Status s = etcd::read_extent(fd(), {end, sizeof(uint32_t)}, &size); !s.ok()) return s;
  const uint64_t bytes = Decoder(size).u32();
  if (bytes > backup::kManifestBytesMax || bytes > end) return damaged();
  Status status = etcd::read_extent(fd(), {end - bytes, bytes}, &stored);
  seal::FileReader decrypter(key, "--key-file");
  const auto append = [&](Bytes plaintext) {
    text += plaintext;
    return Status();
  };
  if (status.ok()) status = decrypter.feed(stored, append);
  if (status.ok()) status = decrypter.finish(append);
  if (!status.ok()) return status;
  Result<backup::Manifest> manifest = backup::decode_manifest(text);
  if (!manifest) return manifest.status();
  manifest_ = std::move(*manifest);
  uint64_t total = kClusterSnapshotMagic.size() + bytes;
  for (const backup::ManifestEntry& entry : manifest_) total += std::min(entry.bytes, end);
  return total == end ? Status() : damaged();
}

Status SnapshotInput::select(const std::string& keyspace) {
  part_offset_ = kClusterSnapshotMagic.size();
  for (const backup::ManifestEntry& entry : manifest_) {
    if (entry.name == keyspace) {
      if (entry.bytes == 0) return named(invalid("'" + keyspace + "' was not saved in this file"));
      part_ = entry;
      return Status();
    }
    part_offset_ += entry.bytes;
  }
  return named(invalid("it has no keyspace '" + keyspace + "': see 'snapshot status'"));
}

Status SnapshotInput::read_part(tools::ByteSink sink) {
  for (uint64_t done = 0; done < part_->bytes; done += tools::kPieceBytes) {
    const uint64_t bytes = std::min<uint64_t>(tools::kPieceBytes, part_->bytes - done);
    std::string piece;
    if (Status s = etcd::read_extent(fd(), {part_offset_ + done, bytes}, &piece); !s.ok())
      return named(s);
    if (Status s = sink(piece); !s.ok()) return s;
  }
  return Status();
}

Status SnapshotInput::named(const Status& status) const {
  return status.ok() ? status : Status(status.code(), name_ + ": " + status.message());
}

Status SnapshotInput::open_source(const std::string& path, Io& io) {
  std::error_code ignored;
  name_ = path == "-" ? "standard input" : etcd::find_file(path).value_or(path);
  if (path == "-") {
    if (io.in_is_terminal)
      return invalid("standard input is a terminal: redirect it, or name a file");
    stream_ = std::make_unique<std::istream>(io.in.rdbuf());
  } else if (std::filesystem::is_directory(name_, ignored)) {
    return named(invalid("is a directory"));
  } else if (std::filesystem::is_regular_file(name_, ignored)) {
    file_ = sdk::Fd(::open(name_.c_str(), O_RDONLY | O_CLOEXEC));
    if (file_.get() < 0) return tools::file_error(name_);
    bytes_ = std::filesystem::file_size(name_, ignored);
    etcd_wal_ = etcd::find_wal(name_);
    return named(
        etcd::read_extent(fd(), {0, std::min<uint64_t>(bytes_, etcd::kHeadBytes)}, &head_));
  } else {
    stream_ = std::make_unique<std::ifstream>(name_, std::ios::binary);
    if (!*stream_) return tools::file_error(name_);
  }
  return named(read_up_to(etcd::kHeadBytes, *stream_, &head_));
}

Status SnapshotInput::read_stream(tools::ByteSink sink) {
  for (std::string piece = head_; !piece.empty();) {
    if (Status s = sink(piece); !s.ok()) return s;
    if (Status s = read_up_to(tools::kPieceBytes, *stream_, &piece); !s.ok()) return s;
  }
  return Status();
}

// Replaces the content with the bytes that `source` delivers.
Status SnapshotInput::copy_from(FunctionRef<Status(tools::ByteSink)> source) {
  Result<tools::ScratchFile> copy = tools::ScratchFile::create();
  if (!copy) return copy.status();
  if (Status s = source([&](Bytes piece) { return copy->append(piece); }); !s.ok()) return s;
  bytes_ = copy->bytes();
  copy_ = std::move(*copy);
  stream_.reset();
  return Status();
}

// RKE puts the state of its cluster next to the snapshot, so the content selects the file.
Status SnapshotInput::unpack() {
  const Result<std::vector<etcd::NamedFile>> files = etcd::open_archive(fd(), head_);
  if (!files) return files.status();
  const etcd::NamedFile* snapshot = nullptr;
  for (const etcd::NamedFile& file : *files) {
    const Result<std::string> head = tools::read_head(etcd::kHeadBytes, file.read);
    if (!head) return head.status();
    if (!may_be_snapshot(*head)) continue;
    if (std::exchange(snapshot, &file) != nullptr)
      return invalid("it contains several snapshots: unpack the one that you want");
    head_ = *head;
  }
  if (snapshot == nullptr)
    return invalid(
        "it contains no snapshot of kvstore or etcd: unpack an inner archive, such as tar, first");
  etcd_wal_ = etcd::find_wal(*files, snapshot->name);
  return copy_from(snapshot->read);
}

Status SnapshotInput::read(const seal::KeyPtr& key, Progress* progress,
                           wire::SnapshotFileReader* reader,
                           const std::function<Status(Bytes)>& sink) {
  if (needs_selection()) {
    if (manifest_.size() != 1)
      return named(invalid("it has all keyspaces: name one with --keyspace"));
    if (Status s = select("default"); !s.ok()) return s;
  }
  progress->set_total(part_ ? part_->bytes : bytes_, "bytes");
  seal::FileReader decrypter(key, "--key-file");
  const auto feed = [&](Bytes plaintext) { return reader->feed(plaintext); };
  uint64_t done = 0;
  const auto take = [&](Bytes piece) {
    progress->update(done += piece.size());
    const Status fed = named(decrypter.feed(piece, feed));
    return fed.ok() && sink ? sink(piece) : fed;
  };
  Status status = part_     ? read_part(take)
                  : stream_ ? read_stream(take)
                            : tools::read_all(fd(), name_, take);
  progress->finish();
  if (status.ok()) status = named(decrypter.finish(feed));
  if (status.ok() && part_ && part_->fingerprint != reader->fingerprint())
    status = named(corrupt("a part does not belong to this file"));
  return status.ok() ? named(reader->finish()) : status;
}

}  // namespace kvstore::cli
