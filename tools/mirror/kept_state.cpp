#include "mirror/kept_state.hpp"

#include <algorithm>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/directory.hpp"
#include "common/durable_output.hpp"
#include "common/plaintext.hpp"
#include "common/process.hpp"
#include "seal/sealed_file.hpp"
#include "seal/sha256.hpp"
#include "wire/handshake.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::mirror {
namespace {

constexpr size_t kKeptStatesMax = 3;
constexpr Bytes kKeptPrefix = "standby-";
constexpr const char* kPasswordFile = "root.password";

Error not_kept(const Status& why) {
  return refusal(why.message() + ": make room, or pass another --keep-dir", "not_kept");
}

Result<std::string> default_directory() {
  // Only /var/tmp outlasts a reboot, but a container may have it read-only.
  const std::string parent =
      tools::temporary_folder(::access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp");
  std::string path = fmt::format("{}/kvstore-mirror-{}", parent, ::geteuid());
  struct stat info {};
  if ((::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) || ::lstat(path.c_str(), &info) != 0)
    return tools::file_error(path);
  if (S_ISDIR(info.st_mode) && info.st_uid == ::geteuid()) return path;
  return invalid(path + " is not a directory of this user");
}

Result<std::string> directory_or_default(const std::string& directory) {
  return directory.empty() ? default_directory() : Result<std::string>(directory);
}

client::Result<wire::SnapshotFileHeader> download_state(Cluster& standby, const seal::KeyPtr& key,
                                                        tools::ScratchFile* file) {
  std::optional<seal::FileWriter> encrypter;
  if (key) encrypter.emplace(key);
  wire::SnapshotFileReader reader;
  Status written;
  bool is_intact = true;
  const auto saved = standby.client().save_snapshot({}, [&](uint64_t offset, Bytes bytes) {
    is_intact = offset == reader.bytes() && reader.feed(bytes).ok();
    written = file->append(encrypter ? encrypter->feed(bytes) : bytes);
    return is_intact && written.ok();
  });
  if (written.ok() && encrypter) written = file->append(encrypter->finish());
  if (!written.ok()) return not_kept(written);
  if (is_intact && !saved) return saved.error();
  if (is_intact && reader.finish().ok()) return *reader.header();
  return Error{client::ErrorKind::kUnreachable, "connection_lost", "its snapshot is incomplete"};
}

// Also removes what a crash has left.
Status remove_oldest(const std::string& folder) {
  backup::Directory directory(folder);
  Result<std::vector<backup::StoredFile>> files = directory.list();
  if (!files) return files.status();
  std::ranges::sort(*files, std::greater(), &backup::StoredFile::path);
  std::vector<std::string> old;
  size_t count = 0;
  for (const backup::StoredFile& file : *files) {
    if (!file.path.starts_with(kKeptPrefix)) continue;
    if (file.path.ends_with(backup::kPartSuffix) || ++count > kKeptStatesMax)
      old.push_back(file.path);
  }
  return directory.remove(old);
}

Result<KeptPassword> keep_password_in(const std::string& directory, const std::string& standby_id) {
  const Result<std::string> root = directory_or_default(directory);
  if (!root) return root.status();
  const std::string folder = *root + "/" + standby_id;
  if (Status s = tools::make_folders(folder); !s.ok()) return s;
  // A second mirror must not replace the password of the first.
  const sdk::Fd lock(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  ::flock(lock.get(), LOCK_EX);
  backup::Directory files(folder);
  KeptPassword password{folder + "/" + kPasswordFile, ""};
  Status status = files.read(kPasswordFile, [&](Bytes piece) {
    password.text += piece;
    return Status();
  });
  if (status.code() == Code::kNotFound) {
    password.text = seal::sha256_hex(seal::Key::random()->bytes());
    Result<tools::ScratchFile> file = tools::ScratchFile::create_in_memory();
    status = file ? file->append(password.text) : file.status();
    if (status.ok()) status = files.put(kPasswordFile, *file);
  }
  if (!status.ok()) return status;
  return password;
}

}  // namespace

client::Result<std::string> keep_state(Cluster& standby, const KeepOptions& options) {
  if (!options.key && !options.allows_plaintext) {
    if (Failure failed = tools::check_plaintext(standby.client()))
      return failed->code == tools::kPlaintextRefused ? refusal(failed->message, "not_kept")
                                                      : *failed;
  }
  const Result<std::string> root = directory_or_default(options.directory);
  Result<tools::ScratchFile> file = root ? tools::ScratchFile::create() : root.status();
  if (!file) return not_kept(file.status());
  const auto header = download_state(standby, options.key, &*file);
  if (!header) return header.error();
  const std::string folder = wire::cluster_id_text(header->cluster);
  // A base that fails again and again therefore displaces no other file.
  const std::string path =
      fmt::format("{}/{}{:016}.snapshot", folder, kKeptPrefix, header->revision);
  Status status = backup::Directory(*root).put(path, *file);
  if (status.ok()) status = remove_oldest(*root + "/" + folder);
  if (!status.ok()) return not_kept(status);
  return *root + "/" + path;
}

Result<KeptPassword> keep_password(const std::string& standby_id, const KeepOptions& options) {
  const Result<KeptPassword> given = keep_password_in(options.directory, standby_id);
  if (given) return given;
  // A full or read-only --keep-dir must not leave the standby open.
  const Result<KeptPassword> other = keep_password_in("", standby_id);
  return other ? other : given;
}

bool has_kept_password(const std::string& standby_id, const KeepOptions& options) {
  return std::ranges::any_of(kv::Strings{options.directory, ""}, [&](const std::string& directory) {
    const Result<std::string> root = directory_or_default(directory);
    return root &&
           ::access(fmt::format("{}/{}/{}", *root, standby_id, kPasswordFile).c_str(), F_OK) == 0;
  });
}

}  // namespace kvstore::mirror
