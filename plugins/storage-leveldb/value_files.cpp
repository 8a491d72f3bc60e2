#include "value_files.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <filesystem>
#include <random>
#include <span>
#include <utility>

#include <kvstore/sdk/crc32c.hpp>

#include <fcntl.h>
#include <snappy.h>
#include <sys/stat.h>
#include <unistd.h>

#include "state_format.hpp"

namespace kvstore::storage_leveldb {
namespace {

// A new file gets this fraction of the size of all files.  That keeps the number of descriptors
// small, and also the space that is needed to rewrite one file.
constexpr uint64_t kFilesPerTotal = 64;
// With few descriptors the fraction is larger, so that they last for a thousandfold growth.
constexpr uint64_t kDescriptorsPerFraction = 8;
constexpr uint64_t kFileBytesMin = 8u << 20;
constexpr uint64_t kFileBytesMax = 1u << 30;
// Writeback is started in steps of this size, because one large sync would delay the Raft log.
constexpr uint64_t kWritebackStepBytes = 1u << 20;
// Where nothing compresses, it is tried for one byte in this many.
constexpr uint64_t kBackoffMax = 64;
// Copying this much in vain is cheaper than another system call.
constexpr uint64_t kReadGapBytesMax = 4096;

constexpr size_t kMarkerBytes = 8;
constexpr size_t kPositionBytes = 24;
constexpr size_t kListEntryBytes = 16;
constexpr std::string_view kValueFileSuffix = ".val";

void unpack(const Reference& reference, const char* stored, char* body) {
  size_t bytes = 0;
  if (reference.stored_bytes == reference.body_bytes) {
    std::copy_n(stored, reference.stored_bytes, body);
  } else if (!snappy::GetUncompressedLength(stored, reference.stored_bytes, &bytes) ||
             bytes != reference.body_bytes ||
             !snappy::RawUncompress(stored, reference.stored_bytes, body)) {
    throw corrupt_state("a value in file " + std::to_string(reference.file) +
                        " cannot be decompressed");
  }
}

}  // namespace

// ---- ValueFile

ValueFile::ValueFile(std::string path, const std::atomic<bool>* waits)
    : path_(std::move(path)),
      waits_(waits),
      fd_(sdk::open_when_space(path_, O_RDWR | O_CREAT | O_TRUNC, 0644, waits)),
      is_new_(true) {
  if (fd_.get() < 0) throw sdk::system_error("create", path_, errno);
  ::fcntl(fd_.get(), F_SETFL, O_NOATIME);  // speeds up reads; only the owner may set it
}

ValueFile::ValueFile(std::string path, const std::atomic<bool>* waits, uint64_t synced_bytes)
    : path_(std::move(path)),
      waits_(waits),
      fd_(::open(path_.c_str(), O_RDWR | O_CLOEXEC)),
      bytes_(synced_bytes),
      writeback_end_(synced_bytes),
      synced_bytes_(synced_bytes) {
  if (fd_.get() < 0 && errno == ENOENT) throw corrupt_state(path_ + " is missing");
  struct stat status {};
  if (fd_.get() < 0 || ::fstat(fd_.get(), &status) != 0)
    throw sdk::system_error("open", path_, errno);
  if (std::cmp_less(status.st_size, synced_bytes)) {
    throw corrupt_state(path_ + " has " + std::to_string(status.st_size) + " bytes instead of " +
                        std::to_string(synced_bytes));
  }
  ::fcntl(fd_.get(), F_SETFL, O_NOATIME);
}

void ValueFile::append(std::vector<iovec>* parts) {
  sdk::SpaceWait space(path_, waits_);
  for (std::span rest(*parts); !rest.empty();) {
    const auto count = static_cast<int>(std::min<size_t>(rest.size(), IOV_MAX));
    const ssize_t n = ::pwritev(fd_.get(), rest.data(), count, static_cast<off_t>(bytes_.load()));
    if (const int error = errno; n < 0) {
      if (error == EINTR || space.again_after(error, rest.front().iov_len)) continue;
      throw sdk::system_error("write", path_, error);
    }
    auto written = static_cast<size_t>(n);
    bytes_ += written;
    for (; !rest.empty() && written >= rest.front().iov_len; rest = rest.subspan(1))
      written -= rest.front().iov_len;
    if (written == 0) continue;
    rest.front() = {static_cast<char*>(rest.front().iov_base) + written,
                    rest.front().iov_len - written};
  }
  parts->clear();
  begin_writeback();
}

// Only EIO indicates lost data.  sync() reports any other error that matters.
void ValueFile::begin_writeback() {
  const uint64_t end = bytes_ / kWritebackStepBytes * kWritebackStepBytes;
  if (end <= writeback_end_) return;
  const auto begin = static_cast<off_t>(std::exchange(writeback_end_, end));
  const off_t bytes = static_cast<off_t>(end) - begin;
  if (::sync_file_range(fd_.get(), begin, bytes, SYNC_FILE_RANGE_WRITE) != 0 && errno == EIO)
    throw sdk::system_error("write", path_, EIO);
}

void ValueFile::drop_tail() {
  const off_t end = static_cast<off_t>(bytes_.load());
  if (::lseek(fd_.get(), 0, SEEK_END) != end && ::ftruncate(fd_.get(), end) != 0)
    throw sdk::system_error("truncate", path_, errno);
}

uint64_t ValueFile::sync(bool* is_new) {
  *is_new |= std::exchange(is_new_, false);
  const uint64_t written = bytes_;
  if (written != synced_bytes_ && ::fdatasync(fd_.get()) != 0)
    throw sdk::system_error("sync", path_, errno);
  return synced_bytes_ = written;
}

sdk::Error ValueFile::damage_at(uint64_t offset, const std::string& why) const {
  return corrupt_state(path_ + ": the value at offset " + std::to_string(offset) + why);
}

void ValueFile::read(uint64_t offset, std::span<char> out) const {
  for (size_t size = 0; size < out.size();) {
    const ssize_t n =
        ::pread(fd_.get(), &out[size], out.size() - size, static_cast<off_t>(offset + size));
    const int error = errno;
    if (n == 0) throw damage_at(offset, " is truncated");
    if (n > 0) {
      size += static_cast<size_t>(n);
    } else if (sdk::is_data_loss(error)) {
      throw damage_at(offset, std::string(" cannot be read: ") + std::strerror(error));
    } else if (error != EINTR) {
      throw sdk::system_error("read", path_, error);
    }
  }
}

void ValueFile::verify(const Reference& reference, const char* stored) const {
  if (sdk::crc32c(stored, reference.stored_bytes) != reference.checksum)
    throw damage_at(reference.offset, " has a wrong checksum");
}

// ---- ValueList

std::optional<Reference> ValueList::parse(std::string_view stored) const {
  if (marker.empty() || !stored.starts_with(marker)) return std::nullopt;
  if (stored.size() < kMarkerBytes + kPositionBytes)
    throw corrupt_state("a reference is truncated");
  const char* at = stored.data() + kMarkerBytes;
  return Reference{get_be<uint64_t>(at),      get_be<uint32_t>(at + 8),
                   get_be<uint32_t>(at + 12), get_be<uint32_t>(at + 16),
                   get_be<uint32_t>(at + 20), stored.substr(kMarkerBytes + kPositionBytes)};
}

std::string_view ValueList::encode(std::string_view prefix, const Reference& reference,
                                   std::string* out) const {
  out->assign(marker);
  append_be(out, reference.file, reference.offset, reference.stored_bytes, reference.body_bytes,
            reference.checksum);
  return out->append(prefix).append(reference.head);
}

void ValueList::read(const Reference& reference, char* out) const {
  out += reference.head.copy(out, reference.head.size());
  if (reference.stored_bytes == reference.body_bytes) return read_stored(reference, out);
  std::string stored(reference.stored_bytes, '\0');
  read_stored(reference, stored.data());
  unpack(reference, stored.data(), out);
}

void ValueList::read_stored(const Reference& reference, char* out) const {
  const ValueFile& file = file_of(reference);
  file.read(reference.offset, {out, reference.stored_bytes});
  file.verify(reference, out);
}

void ValueList::read_all(std::span<BodyRead> reads) const {
  std::ranges::sort(reads, {}, [](const BodyRead& one) {
    return std::pair(one.reference.file, one.reference.offset);
  });
  for (size_t count = 0; !reads.empty(); reads = reads.subspan(count)) {
    const Reference& first = reads.front().reference;
    uint64_t end = first.offset;
    for (count = 0; count < reads.size(); ++count) {
      const Reference& next = reads[count].reference;
      if (next.file != first.file || next.offset > end + kReadGapBytesMax) break;
      end = std::max(end, uint64_t{next.offset} + next.stored_bytes);
    }
    if (count == 1) {
      read(first, reads.front().out);
      continue;
    }
    const ValueFile& file = file_of(first);
    const auto run = std::make_unique_for_overwrite<char[]>(end - first.offset);
    file.read(first.offset, {run.get(), end - first.offset});
    for (const auto& [reference, out] : reads.first(count)) {
      const char* const stored = run.get() + (reference.offset - first.offset);
      file.verify(reference, stored);
      unpack(reference, stored, out);
    }
  }
}

const ValueFile& ValueList::file_of(const Reference& reference) const {
  const auto file = files.find(reference.file);
  if (file == files.end())
    throw corrupt_state("a value is in the unknown file " + std::to_string(reference.file));
  return *file->second;
}

std::string ValueList::sync() const {
  std::string record = marker;
  bool has_new_file = false;
  for (const auto& [number, file] : files) append_be(&record, number, file->sync(&has_new_file));
  if (has_new_file)
    sdk::sync_dir(std::filesystem::path(files.begin()->second->path()).parent_path());
  return record;
}

uint64_t ValueList::bytes() const {
  uint64_t sum = 0;
  for (const auto& [number, file] : files) sum += file->bytes();
  return sum;
}

// ---- ValueWriter

ValueWriter::ValueWriter(std::string dir, const Options& options, const std::atomic<bool>* waits)
    : dir_(std::move(dir)),
      compresses_(options.compression),
      files_per_total_(std::min(kFilesPerTotal, options.open_files_max / kDescriptorsPerFraction)),
      waits_(waits) {}

uint64_t ValueWriter::file_bytes_max(const ValueList& list) const {
  return std::clamp(list.bytes() / files_per_total_, kFileBytesMin, kFileBytesMax);
}

std::string ValueWriter::path_of(uint64_t number) const {
  char digits[32];
  std::snprintf(digits, sizeof digits, "/%06llu", static_cast<unsigned long long>(number));
  return dir_ + digits + std::string(kValueFileSuffix);
}

uint64_t ValueWriter::count_files(std::string_view record) {
  return (record.size() - std::min(record.size(), kMarkerBytes)) / kListEntryBytes;
}

void ValueWriter::open(std::string_view record, bool salvages) {
  if (!record.empty() && record.size() % kListEntryBytes != kMarkerBytes)
    throw corrupt_state("the list of value files is damaged");
  ValueList list;
  list.marker = record.substr(0, kMarkerBytes);
  for (size_t at = kMarkerBytes; at < record.size(); at += kListEntryBytes) {
    newest_ = get_be<uint64_t>(&record[at]);
    active_bytes_ = get_be<uint64_t>(&record[at + 8]);
    if (salvages) {
      sdk::Fd::open(path_of(newest_), O_WRONLY | O_CREAT);
      std::filesystem::resize_file(path_of(newest_), active_bytes_);
    }
    list.files[newest_] = std::make_shared<ValueFile>(path_of(newest_), waits_, active_bytes_);
  }
  for (const auto& [number, file] : list.files) file->drop_tail();
  for (const auto& entry : std::filesystem::directory_iterator(dir_)) {
    if (entry.path().extension() != kValueFileSuffix) continue;
    if (!list.files.contains(std::strtoull(entry.path().filename().c_str(), nullptr, 10)))
      std::filesystem::remove(entry.path());
  }
  // Continue the last file, so that restarts do not accumulate small ones.
  list.active = newest_;
  active_bytes_max_ = file_bytes_max(list);
  list_ = std::make_shared<ValueList>(std::move(list));
}

// The marker is the most common beginning of the values that lead to a body with a right checksum.
std::string ValueWriter::infer_record(leveldb::Iterator& pairs) const {
  ValueList list;
  for (const auto& entry : std::filesystem::directory_iterator(dir_)) {
    if (entry.path().extension() != kValueFileSuffix || entry.file_size() == 0) continue;
    list.files[std::strtoull(entry.path().filename().c_str(), nullptr, 10)] =
        std::make_shared<ValueFile>(entry.path(), waits_, entry.file_size());
  }
  if (list.files.empty()) return "";
  std::map<std::string, uint64_t> votes;
  for (pairs.SeekToFirst(); pairs.Valid(); pairs.Next()) {
    const std::string_view stored(pairs.value().data(), pairs.value().size());
    if (stored.size() < kMarkerBytes + kPositionBytes) continue;
    list.marker = stored.substr(0, kMarkerBytes);
    const Reference reference = list.parse(stored).value_or(Reference());
    const auto file = list.files.find(reference.file);
    if (file == list.files.end() || reference.stored_bytes == 0 ||
        reference.stored_bytes > file->second->bytes())
      continue;
    std::string body(reference.stored_bytes, '\0');
    if (sdk::unless_damaged([&] { list.read_stored(reference, body.data()); }))
      ++votes[list.marker];
  }
  if (votes.empty()) throw corrupt_state("the list of value files is lost");
  list.marker =
      std::ranges::max_element(votes, {}, [](const auto& one) { return one.second; })->first;
  return list.sync();
}

std::string_view ValueWriter::add(std::string_view value, bool may_separate) {
  const bool looks_like_reference = !list_->marker.empty() && value.starts_with(list_->marker);
  if (!looks_like_reference && (!may_separate || value.size() < kSeparateBytesMin)) return value;
  const std::string_view head = value.substr(0, kHeadBytes), body = value.substr(head.size());
  const std::string_view stored = compress(body);
  added_bytes_ += stored.size();
  return add_stored({.stored_bytes = static_cast<uint32_t>(stored.size()),
                     .body_bytes = static_cast<uint32_t>(body.size()),
                     .checksum = sdk::crc32c(stored.data(), stored.size()),
                     .head = head},
                    stored);
}

// Returns the body itself unless an eighth is saved, which is also LevelDB's rule.
std::string_view ValueWriter::compress(std::string_view body) {
  if (!compresses_) return body;
  if (body.size() <= untried_bytes_) {
    untried_bytes_ -= body.size();
    return body;
  }
  std::string& smaller = compressed_.emplace_back();
  snappy::Compress(body.data(), body.size(), &smaller);
  if (smaller.size() < body.size() - body.size() / 8) {
    backoff_ = 0;
    return smaller;
  }
  compressed_.pop_back();
  untried_bytes_ = backoff_ * body.size();
  backoff_ = std::min(2 * backoff_ + 1, kBackoffMax);
  return body;
}

std::string_view ValueWriter::add_stored(Reference reference, std::string_view stored) {
  if (list_->active == 0 || active_bytes_ >= active_bytes_max_) start_file();
  reference.file = list_->active;
  reference.offset = static_cast<uint32_t>(active_bytes_);
  if (!stored.empty()) pending_.push_back({const_cast<char*>(stored.data()), stored.size()});
  active_bytes_ += stored.size();
  return list_->encode("", reference, &encoded_);
}

void ValueWriter::write() {
  append_pending();
  compressed_.clear();
}

void ValueWriter::append_pending() {
  if (!pending_.empty()) list_->files.at(list_->active)->append(&pending_);
}

void ValueWriter::start_file() {
  append_pending();
  auto list = std::make_shared<ValueList>(*list_);
  std::random_device random;
  while (list->marker.size() < kMarkerBytes) append_be(&list->marker, uint32_t{random()});
  list->active = ++newest_;
  list->files[newest_] = std::make_shared<ValueFile>(path_of(newest_), waits_);
  active_bytes_ = 0;
  active_bytes_max_ = file_bytes_max(*list);
  list_ = std::move(list);
}

void ValueWriter::close_active() {
  append_pending();
  auto list = std::make_shared<ValueList>(*list_);
  list->active = 0;
  list_ = std::move(list);
}

void ValueWriter::drop(uint64_t number) {
  auto list = std::make_shared<ValueList>(*list_);
  list->files.erase(number);
  list_ = std::move(list);
}

}  // namespace kvstore::storage_leveldb
