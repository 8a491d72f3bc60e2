#include "host/daemon/salvage.hpp"

#include <filesystem>
#include <fstream>
#include <optional>

#include <boost/algorithm/string/replace.hpp>
#include <fcntl.h>
#include <unistd.h>

#include "runtime/data_dir/damage_mark.hpp"
#include "runtime/data_dir/durable_file.hpp"
#include "runtime/data_dir/identity_file.hpp"
#include "runtime/server.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::host {
namespace {

namespace fs = std::filesystem;
namespace runtime = node::runtime;

Status check_source(const std::string& data_dir, const fs::path& file) {
  const auto identity = runtime::read_identity(data_dir);
  if (!identity) return identity.status();
  if (!*identity || (*identity)->cluster == runtime::IdentityFile().cluster)
    return invalid(data_dir + " has no data of a cluster");
  if (fs::exists(file)) return invalid(file.string() + " already exists");
  if (*fs::relative(file, data_dir).begin() != "..")
    return invalid(file.string() + " must be outside the data directory");
  return runtime::check_not_damaged(data_dir, /*salvages=*/true);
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

Status salvage_in(const fs::path& work, runtime::ProcessOptions options, const fs::path& file) {
  if (Status s = runtime::copy_for_salvage(options.data_dir, work / "data"); !s.ok()) return s;
  const seal::KeyPtr key = options.master_keys.key;
  const std::string copy = work / "data", original = std::exchange(options.data_dir, copy);
  options.bind_address = "127.0.0.1:0";
  options.advertise_address.clear();
  options.apis.clear();
  options.node.disk_reserve_bytes = 0;
  runtime::Server server(std::move(options));
  Status status = server.start();
  if (status.ok()) status = write_snapshot(&server, key, work / "snapshot");
  server.stop();
  if (!status.ok())
    return {status.code(), boost::replace_all_copy(status.message(), copy, original)};
  fs::rename(work / "snapshot", file);
  return runtime::make_durable_directory(file.parent_path());
}

}  // namespace

Status salvage(runtime::ProcessOptions options, const std::string& file) {
  std::string work;
  Status status;
  try {
    if (Status s = check_source(options.data_dir, fs::absolute(file)); !s.ok()) return s;
    if (!fs::create_directory(file + ".work"))
      return invalid(file +
                     ".work already exists: delete it if an interrupted salvage has left it");
    work = file + ".work";
    status = salvage_in(work, std::move(options), fs::absolute(file));
  } catch (const fs::filesystem_error& error) {
    status = {Code::kIo, error.what()};
  }
  std::error_code ignored;
  fs::remove_all(work, ignored);
  return status;
}

}  // namespace kvstore::host
