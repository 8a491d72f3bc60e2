#include "backup/agent/recent_files.hpp"

#include "backup/store.hpp"
#include "seal/sealed_file.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::backup {
namespace {

// Linux writes a file back after about 30 s.
constexpr std::chrono::seconds kSettleTime{45};

Status check_file(Destination& destination, const Catalog& catalog, const ChangeFile& file,
                  const seal::KeyPtr& key) {
  return read_changes(destination, catalog, file, key, [](const Change&) { return Status(); });
}

Status check_file(Destination& destination, const Catalog& catalog, const BaseFile& base,
                  const seal::KeyPtr& key) {
  wire::SnapshotFileReader reader([](std::span<const wire::SnapshotPair>) { return Status(); });
  seal::FileReader decrypter(key, kKeyOption);
  const auto feed = [&](Bytes plaintext) { return reader.feed(plaintext); };
  Status content;
  const Status read = destination.read(
      catalog.path_of(base), [&](Bytes piece) { return content = decrypter.feed(piece, feed); });
  if (content.ok() && !read.ok()) return read;
  if (content.ok()) content = decrypter.finish(feed);
  if (content.ok()) content = reader.finish();
  // Only this agent has stored a base with this time, so it cannot have another key.
  return content.ok() ? content : corrupt(content.message());
}

}  // namespace

void RecentFiles::add(const std::string& path, uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  files_[path] = {bytes, Clock::now()};
}

Result<std::vector<std::string>> RecentFiles::find_damaged(Destination& destination,
                                                           const Catalog& catalog,
                                                           const seal::KeyPtr& key) {
  std::unique_lock lock(mutex_);
  const std::map<std::string, Stored> files = files_;
  lock.unlock();
  const Clock::time_point settled = Clock::now() - kSettleTime;
  std::vector<std::string> damaged;
  Status failure;
  const auto check = [&](const auto& file) {
    const std::string path = catalog.path_of(file);
    const auto stored = files.find(path);
    // Another agent may have replaced it with a file that is just as good.
    const bool is_due =
        stored != files.end() && (stored->second.bytes != file.bytes ||
                                  (stored->second.time < settled && !destination.is_durable()));
    const Status status = is_due ? check_file(destination, catalog, file, key) : Status();
    if (status.code() == Code::kCorrupt || file.bytes == 0) damaged.push_back(path);
    if (status.code() == Code::kIo || status.code() == Code::kCancelled) failure = status;
  };
  for (const BaseFile& base : catalog.bases) check(base);
  for (const ChangeFile& file : catalog.changes) check(file);
  if (!failure.ok()) return failure;
  lock.lock();
  std::erase_if(files_, [&](const auto& one) {
    return one.second.time < settled && std::ranges::count(damaged, one.first) == 0;
  });
  return damaged;
}

}  // namespace kvstore::backup
