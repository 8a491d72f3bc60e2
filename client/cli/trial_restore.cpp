#include "trial_restore.hpp"

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <thread>

#include <kvstore/sdk/text/base64.hpp>

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include "child_process.hpp"
#include "common/process.hpp"
#include "progress.hpp"
#include "restore/keys.hpp"
#include "restore_directory.hpp"

namespace kvstore::cli {
namespace {

constexpr const char* kTrialProgram = "kvstore-server";
constexpr std::chrono::milliseconds kTrialPollInterval{20};
constexpr std::chrono::minutes kTrialCallTimeout{2};
constexpr std::chrono::seconds kTrialSpaceInterval{1};
constexpr size_t kTrialFreeBytesMin = 1 << 20;

// A summary of a set of keys that does not depend on their order.
struct KeyDigest {
  void add(const client::Item& item) {
    const std::hash<std::string_view> hash;
    sum +=
        hash(fmt::format("{} {} {} {} {} {} {}", item.create_revision, item.mod_revision,
                         item.version, item.lease, item.ttl.count(), hash(item.value), item.key));
    keys++;
  }
  bool operator==(const KeyDigest&) const = default;

  uint64_t keys = 0, sum = 0;
};

std::string random_secret() {
  return sdk::base64_encode(seal::Key::random()->bytes());
}

// Prefers the program that was installed with this one.
std::string trial_program() {
  std::error_code ignored;
  const auto beside =
      std::filesystem::read_symlink("/proc/self/exe", ignored).replace_filename(kTrialProgram);
  return ::access(beside.c_str(), X_OK) == 0 ? beside.string() : kTrialProgram;
}

// The settings of a production node must not reach the temporary server.
void forget_server_settings() {
  std::vector<std::string> names;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string_view text = *variable;
    names.emplace_back(text.substr(0, text.find('=')));
  }
  for (const std::string& name : names) {
    const bool is_setting = name.starts_with("KVSTORE_") && name != "KVSTORE_PLUGIN_DIR";
    if (is_setting || name == "NOTIFY_SOCKET" || name == "JOURNAL_STREAM") ::unsetenv(name.c_str());
  }
}

// Delays the signals that end the process until the destructor, so that files can be removed first.
// A signal cancels all reads from `source`.  At most one object may exist.
class DelayedSignals {
 public:
  explicit DelayedSignals(backup::Destination* source) {
    source_ = source;
    for (const int number : {SIGHUP, SIGINT, SIGTERM}) {
      previous_[number] = std::signal(number, on_signal);
      if (previous_[number] == SIG_IGN) std::signal(number, SIG_IGN);
    }
  }
  ~DelayedSignals() {
    for (const auto& [number, handler] : previous_) std::signal(number, handler);
    if (has_arrived()) std::raise(number_);
  }

  static bool has_arrived() { return number_ != 0; }

 private:
  static void on_signal(int number) {
    number_ = number;
    source_.load()->cancel();
  }

  static inline std::atomic<int> number_{0};
  static inline std::atomic<backup::Destination*> source_{nullptr};
  std::map<int, void (*)(int)> previous_;
};

// Owns the server and its directory.
class TrialServer {
 public:
  explicit TrialServer(std::filesystem::path dir) : dir_(std::move(dir)) {}
  ~TrialServer() {
    if (process_.is_running()) process_.send(SIGKILL);
    while (process_.is_running() && !process_.reap())
      std::this_thread::sleep_for(kTrialPollInterval);
    std::error_code ignored;
    std::filesystem::remove_all(dir_, ignored);
  }

  std::filesystem::path data_dir() const { return dir_ / "data"; }

  Status start(const std::string& key_file) {
    const std::filesystem::path password_file = dir_ / "password";
    std::error_code error;
    if (log_.get() < 0) return tools::file_error("the log of the temporary server");
    if (!(std::ofstream(password_file) << password_ << std::flush))
      return tools::file_error(password_file);
    permissions(password_file, std::filesystem::perms::owner_read, error);
    std::vector<std::string> command{trial_program(),
                                     "--node-id=verify",
                                     "--bootstrap",
                                     "--bind-address=127.0.0.1:0",
                                     "--http-address=127.0.0.1:0",
                                     "--data-dir=" + data_dir().string(),
                                     "--log-file=" + log_path(),
                                     "--set=limits.disk_reserve_bytes=0",
                                     "--set=encryption.key=env:VERIFY_KEY",
                                     "--set=auth.required=true",
                                     "--set=auth.root_password_file=" + password_file.string()};
    if (!key_file.empty()) {
      const char* source = key_file.starts_with("credential:") ? "" : "file:";
      command.push_back(fmt::format("--set=encryption.restore_key={}{}", source, key_file));
    }
    forget_server_settings();
    sigset_t none;
    sigemptyset(&none);
    const int failure = process_.start(command, {"VERIFY_KEY=" + random_secret()}, none);
    if (failure == 0) return Status();
    return {Code::kIo, fmt::format("cannot run {}: {}; --restore needs the package kvstore-server",
                                   command.front(), std::strerror(failure))};
  }

  // The replay takes an unknown time, so this waits for as long as the server runs.
  Result<client::Client> connect() {
    client::ClientOptions options;
    options.timeout = kTrialCallTimeout;
    options.user = "root";
    options.password = password_;
    for (options.servers.clear(); options.servers.empty();) {
      if (Status s = pause(); !s.ok()) return s;
      if (std::string address = http_address(); !address.empty()) options.servers = {address};
    }
    auto made = client::Client::create(options);
    if (!made) return Status(Code::kInternal, made.error().message);
    // The server turns auth on shortly after it has started.
    const auto deadline = std::chrono::steady_clock::now() + kTrialCallTimeout;
    while (!made->token() && std::chrono::steady_clock::now() < deadline) {
      if (Status s = pause(); !s.ok()) return s;
    }
    return std::move(*made);
  }

 private:
  // Waits briefly.  Fails if further waiting is pointless.
  Status pause() {
    if (DelayedSignals::has_arrived()) return Status(Code::kCancelled, "interrupted");
    if (const std::optional<int> code = process_.reap())
      return Status(Code::kIo, fmt::format("{} exited with status {}", kTrialProgram, *code));
    std::this_thread::sleep_for(kTrialPollInterval);
    const auto now = std::chrono::steady_clock::now();
    if (now < space_checked_ + kTrialSpaceInterval) return Status();
    space_checked_ = now;
    // On a full disk, the server waits for space.  Only a write also detects a quota.
    Result<tools::ScratchFile> probe = tools::ScratchFile::create();
    return probe ? probe->append(std::string(kTrialFreeBytesMin, 'x')) : probe.status();
  }

  std::string log_path() const { return fmt::format("/proc/self/fd/{}", log_.get()); }

  // Returns the address in the server's "ready" line, or "" if there is none yet.
  std::string http_address() const {
    constexpr std::string_view kBefore = " address=";
    std::ifstream log(log_path());
    for (std::string line; std::getline(log, line) && !log.eof();) {
      const size_t at = line.find(kBefore);
      if (at == std::string::npos || line.find("ready api=") == std::string::npos) continue;
      line.erase(0, at + kBefore.size());
      return line.substr(0, line.find(' '));
    }
    return {};
  }

  const std::filesystem::path dir_;
  const std::string password_ = random_secret();
  // The server inherits it.  It is in memory, so that a full disk cannot drop the "ready" line.
  const sdk::Fd log_{::memfd_create("log", 0)};
  std::chrono::steady_clock::time_point space_checked_ = std::chrono::steady_clock::now();
  ChildProcess process_;
};

// Reads at the first revision, because leases and TTLs begin to expire at once.
Result<KeyDigest> read_trial_keys(client::Client& client, uint64_t revision, uint64_t expected,
                                  Io& io) {
  Progress progress(io, "reading keys", expected, "keys");
  client::ListOptions all;
  all.limit = 0;
  all.read.revision = revision;
  KeyDigest digest;
  const auto read = client.stream(all, [&](const client::Item& item) {
    if (!item.key.starts_with(backup::kStatusPrefix)) digest.add(item);
    progress.update(digest.keys);
    return !DelayedSignals::has_arrived();
  });
  if (!read) return Status(Code::kIo, "cannot read the restored keys: " + read.error().message);
  return digest;
}

}  // namespace

Result<uint64_t> run_trial_restore(restore::MomentReader* reader, backup::Destination* source,
                                   const seal::KeyPtr& key, uint64_t new_revision,
                                   const Options& options, Io& io) {
  KeyDigest expected;
  const Status computed = restore::read_keys(reader, "", [&](const client::Item& item) {
    expected.add(item);
    return Status();
  });
  if (!computed.ok()) return computed;

  const DelayedSignals signals(source);
  std::string dir = tools::temporary_folder() + "/kvstore-verify.XXXXXX";
  if (::mkdtemp(dir.data()) == nullptr) return tools::file_error(dir);
  TrialServer server(dir);
  // The passwords of the backup's users are not known here.
  const RestorePlan plan{.revision = new_revision, .drops_users = true};
  if (Status s =
          place_moment(reader, key, server.data_dir(), plan, /*allows_revoked=*/false, io).status();
      !s.ok())
    return s;
  if (Status s = server.start(options.key_file); !s.ok()) return s;
  Result<client::Client> client = server.connect();
  if (!client) return client.status();
  const Result<KeyDigest> found = read_trial_keys(*client, new_revision, expected.keys, io);
  if (!found) return found.status();
  if (*found == expected) return expected.keys;
  return corrupt(fmt::format("the {} restored keys differ from the {} keys in the backup",
                             found->keys, expected.keys));
}

}  // namespace kvstore::cli
