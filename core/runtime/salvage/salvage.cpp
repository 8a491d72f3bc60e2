#include "runtime/salvage/salvage.hpp"

#include <filesystem>
#include <fstream>
#include <optional>
#include <set>

#include <boost/algorithm/string/replace.hpp>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/log.hpp"
#include "runtime/disk/ballast.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/identity_file.hpp"
#include "runtime/server.hpp"
#include "seal/sealed_file.hpp"
#include "wire/disk_file.hpp"
#include "wire/old_data.hpp"

namespace kvstore::host {
namespace {

namespace fs = std::filesystem;
namespace runtime = node::runtime;

Status check_source(const std::string& data_dir, const SalvageRequest& request) {
  const fs::path file = fs::absolute(request.file);
  const auto identity = runtime::read_identity(data_dir);
  if (!identity) return identity.status();
  if (!*identity && fs::exists(data_dir + "/log"))
    return invalid(data_dir + "/node.json is missing, and a salvage needs it");
  if (!*identity || (*identity)->cluster == runtime::IdentityFile().cluster)
    return invalid(data_dir + " has no data of a cluster");
  if (fs::exists(file)) return invalid(file.string() + " already exists");
  if (*fs::relative(file, data_dir).begin() != "..")
    return invalid(file.string() + " must be outside the data directory");
  if (request.accepts_damage) return Status();
  return request.keyspace.empty() ? runtime::check_not_damaged(data_dir, /*salvages=*/true)
                                  : runtime::check_keyspace_not_damaged(data_dir, request.keyspace);
}

// The copy must be writable even if the original is not.
void copy_tree(const fs::path& from, const fs::path& to) {
  if (!fs::is_directory(from)) {
    fs::copy_file(from, to);
    return fs::permissions(to, fs::perms::owner_write, fs::perm_options::add);
  }
  fs::create_directories(to);
  for (const fs::directory_entry& entry : fs::directory_iterator(from))
    copy_tree(entry, to / entry.path().filename());
}

void copy_replicas(const fs::path& from, const fs::path& to, const std::string& keyspace) {
  for (const fs::directory_entry& replica : fs::directory_iterator(from)) {
    if (replica.path().stem() == keyspace) copy_tree(replica, to / replica.path().filename());
  }
}

void remove_damage_marks(const fs::path& copy, const fs::path& original) {
  const Result<std::string> damage = runtime::damage_of(copy);
  if (damage && !damage->empty())
    KVS_LOG(kWarn, "server",
            "ignoring the damage in {}, whose data may differ from the cluster's: {}",
            original.string(), *damage);
  fs::remove(copy / runtime::kDamageMarkName);
  std::error_code has_none;
  for (const fs::directory_entry& replica : fs::directory_iterator(copy / "replicas", has_none))
    remove_damage_marks(replica, original / "replicas" / replica.path().filename());
}

// Copies only the stores that the keyspace needs, because the others may be large or unreadable.
Status copy_node(const fs::path& from, const fs::path& to, const SalvageRequest& request) {
  // DataDirLock would need write access.
  const runtime::File lock(::open((from / "LOCK").c_str(), O_RDONLY | O_CLOEXEC));
  if (lock.fd < 0 && errno != ENOENT) return runtime::io_error("cannot read", from / "LOCK");
  if (lock.fd >= 0 && ::flock(lock.fd, LOCK_SH | LOCK_NB) != 0)
    return {Code::kBusy, "a node is using " + from.string() + ": stop it first"};
  std::set<fs::path> skipped{runtime::Ballast::kFileName, wire::kDiskFileName, "lost+found"};
  if (!request.keyspace.empty()) skipped.insert({"log", "state"});
  if (request.keyspace.empty() || request.skips_journal) skipped.insert("journal");
  fs::create_directory(to);
  for (const fs::directory_entry& entry : fs::directory_iterator(from)) {
    const fs::path name = entry.path().filename();
    if (name == "replicas") {
      copy_replicas(entry, to / name, request.keyspace);
    } else if (!skipped.contains(name) && !name.string().starts_with(wire::kOldDataPrefix)) {
      copy_tree(entry, to / name);
    }
  }
  if (request.accepts_damage) remove_damage_marks(to, from);
  return runtime::write_durable_file(to, "SALVAGE", "");
}

Status write_snapshot(runtime::Server* server, const seal::KeyPtr& key, const fs::path& path) {
  std::ofstream out(path, std::ios::binary);
  std::optional<seal::FileWriter> encrypter;
  if (key) encrypter.emplace(key);
  const Status read = server->read_snapshot([&](Bytes piece) {
    out << (encrypter ? encrypter->feed(piece) : piece);
    return out ? Status() : runtime::io_error("cannot write", path);
  });
  if (!read.ok()) return read;
  if (encrypter) out << encrypter->finish();
  const runtime::File written(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  return out.flush() && ::fsync(written.fd) == 0 ? Status()
                                                 : runtime::io_error("cannot write", path);
}

Status salvage_in(const fs::path& work, runtime::ProcessOptions options,
                  const SalvageRequest& request) {
  if (Status s = copy_node(options.data_dir, work / "data", request); !s.ok()) return s;
  const seal::KeyPtr key = options.master_keys.key;
  const std::string copy = work / "data", original = std::exchange(options.data_dir, copy);
  options.bind_address = "127.0.0.1:0";
  options.advertise_address.clear();
  options.apis.clear();
  options.salvaged_keyspace = request.keyspace;
  options.node.disk_reserve_bytes = 0;
  runtime::Server server(std::move(options));
  Status status = server.start();
  if (status.ok()) status = write_snapshot(&server, key, work / "snapshot");
  server.stop();
  if (!status.ok())
    return {status.code(), boost::replace_all_copy(status.message(), copy, original)};
  const fs::path file = fs::absolute(request.file);
  fs::rename(work / "snapshot", file);
  return runtime::make_durable_directory(file.parent_path());
}

Status salvage_one(runtime::ProcessOptions options, SalvageRequest request) {
  if (request.keyspace == "default") request.keyspace.clear();
  const std::string& file = request.file;
  std::string work;
  Status status;
  try {
    if (Status s = check_source(options.data_dir, request); !s.ok()) return s;
    if (!fs::create_directory(file + ".work"))
      return invalid(file +
                     ".work already exists: delete it if an interrupted salvage has left it");
    work = file + ".work";
    status = salvage_in(work, std::move(options), request);
  } catch (const fs::filesystem_error& error) {
    status = {Code::kIo, error.what()};
  }
  std::error_code ignored;
  fs::remove_all(work, ignored);
  return status;
}

}  // namespace

Status salvage(const runtime::ProcessOptions& options, const SalvageRequest& request,
               FunctionRef<void(const std::string& file)> on_saved) {
  std::set<std::string> others;
  std::error_code has_none;
  for (const auto& replica : fs::directory_iterator(options.data_dir + "/replicas", has_none)) {
    if (request.keyspace.empty()) others.insert(replica.path().stem());
  }
  Status first = salvage_one(options, request);
  if (first.ok()) on_saved(request.file);
  if (others.empty() || first.code() == Code::kBusy) return first;
  std::vector<std::string> problems;
  if (!first.ok()) problems.push_back("keyspace 'default': " + first.message());
  for (const std::string& name : others) {
    SalvageRequest one = request;
    one.keyspace = name;
    one.file += '.' + name;
    const Status status = salvage_one(options, one);
    if (status.ok()) on_saved(one.file);
    if (!status.ok()) problems.push_back(fmt::format("keyspace '{}': {}", name, status.message()));
    if (first.ok()) first = status;
  }
  return first.ok() ? first : Status(first.code(), fmt::to_string(fmt::join(problems, "; ")));
}

}  // namespace kvstore::host
