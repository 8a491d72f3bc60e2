#include "backup/rclone.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <set>

#include <kvstore/sdk/text/ascii.hpp>

#include <fcntl.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/spawn.hpp"

namespace kvstore::backup {
namespace {

constexpr int kCancelCheckMs = 100;
constexpr int kAbortMsMax = 5'000, kAbortCheckMs = 10;
// Secrets are recognized only in a whole message, which can repeat a very long argument.
constexpr size_t kErrorOutputBytesMax = 1 << 20;
constexpr size_t kErrorBytesMax = 2048;
// Exit codes of rclone.
constexpr int kFolderNotFound = 3, kFileNotFound = 4;

constexpr auto kIgnoreOutput = [](Bytes) { return Status(); };

// Replaces a path that may contain a secret.
constexpr const char* kHiddenPath = ":...";

// Returns true for a path that looks like parameters or like a URL with a user.  `after_value`: it
// follows an unquoted value, so it may be the rest of a value that contains a colon.
bool may_have_secret(Bytes path, bool after_value) {
  if (after_value && path.find_first_of(":=@") != path.npos) return true;
  if (path.find('=', path.find_first_of(",;?")) != path.npos) return true;
  return path.find('@') != path.npos && (path.starts_with("//") || path.find(':') != path.npos);
}

// Removes the parameters from "REMOTE,NAME=VALUE,...:PATH".  A quoted value may contain colons.
std::string without_parameters(const std::string& remote) {
  size_t end = remote.find_first_of(",:;=", 1);
  const std::string name = remote.substr(0, end);
  for (char quote = 0; end < remote.size() && (quote != 0 || remote[end] != ':'); ++end) {
    if (remote[end] == quote) {
      quote = 0;
    } else if (quote == 0 && (remote[end] == '"' || remote[end] == '\'')) {
      quote = remote[end];
    }
  }
  if (end >= remote.size()) return name;
  const bool after_value = end > name.size() && remote[end - 1] != '"' && remote[end - 1] != '\'';
  return name +
         (may_have_secret(remote.substr(end + 1), after_value) ? kHiddenPath : remote.substr(end));
}

// rclone repeats connection strings and URLs as quoted Go strings, also those from its own
// configuration.  Cuts each one at its first ",NAME=", "?NAME=", "//USER:PASSWORD@" or "=".
std::string without_secrets(std::string text) {
  bool is_quoted = false;
  for (size_t at = 0; at < text.size(); at += text[at] == '\\' ? 2u : 1u) {
    const char c = text[at];
    if (c == '"') is_quoted = !is_quoted;
    if (c != ',' && c != '?' && c != '/' && (c != '=' || !is_quoted)) continue;
    size_t end = c == '=' ? at : text.find_first_of("=@/ \"", at + 1);
    if (end == text.npos || text[end] != (c == '/' ? '@' : '=')) continue;
    while (end < text.size() && text[end] != '"') end += text[end] == '\\' ? 2u : 1u;
    text.replace(at + 1, end - at - 1, "...");
  }
  return text;
}

struct Pipe {
  sdk::Fd read, write;

  bool open() {
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return false;
    read = sdk::Fd(ends[0]);
    write = sdk::Fd(ends[1]);
    return true;
  }
};

// The child has its own process group, so that Ctrl-C does not end the last upload.
Result<pid_t> spawn_rclone(std::vector<std::string> arguments, bool has_bucket, int in, int out,
                           int err) {
  // The file has a temporary name already, and a second one would never be pruned.
  std::string in_place = "RCLONE_INPLACE=true";
  std::vector<char*> variables{in_place.data()};
  // Otherwise each upload to S3 needs the right to create the bucket.
  std::string no_check = "RCLONE_S3_NO_CHECK_BUCKET=true";
  if (has_bucket && std::getenv("RCLONE_S3_NO_CHECK_BUCKET") == nullptr)
    variables.push_back(no_check.data());
  arguments.insert(arguments.begin(), "rclone");
  const pid_t pid = Spawn{arguments, {in, out, err}, variables, /*searches_path=*/true}.start();
  if (pid > 0) return pid;
  return Status(Code::kIo,
                file_error("cannot run rclone").message() + ": install the package rclone");
}

// Reads both pipes until they end.  Keeps the end of the error output.
Status read_pipes(int out, int err, const std::atomic<bool>& cancelled, ByteSink output,
                  std::string* errors) {
  pollfd pipes[] = {{out, POLLIN, 0}, {err, POLLIN, 0}};
  std::string buffer(kPieceBytes, '\0');
  while (pipes[0].fd >= 0 || pipes[1].fd >= 0) {
    if (cancelled) return Status(Code::kCancelled);
    if (::poll(pipes, 2, kCancelCheckMs) <= 0) continue;
    for (pollfd& pipe : pipes) {
      if (pipe.revents == 0) continue;
      const ssize_t count = ::read(pipe.fd, buffer.data(), buffer.size());
      if (count < 0) return file_error("the output of rclone");
      const Bytes piece(buffer.data(), static_cast<size_t>(count));
      if (piece.empty()) {
        pipe.fd = -1;
      } else if (pipe.fd == err) {
        errors->append(piece);
        errors->erase(0, errors->size() - std::min(errors->size(), kErrorOutputBytesMax));
      } else if (Status s = output(piece); !s.ok()) {
        return s;
      }
    }
  }
  return Status();
}

// Gives rclone the time to abort a multipart upload, whose parts would otherwise be kept and
// billed.
void interrupt_upload(pid_t pid) {
  ::kill(-pid, SIGTERM);
  siginfo_t ended{};
  for (int waited_ms = 0; waited_ms < kAbortMsMax; waited_ms += kAbortCheckMs) {
    ::waitid(P_PID, static_cast<id_t>(pid), &ended, WEXITED | WNOHANG | WNOWAIT);
    if (ended.si_pid != 0) return;
    ::poll(nullptr, 0, kAbortCheckMs);
  }
}

// The further lines of a message begin with a tab.
std::string last_message(std::string text) {
  while (text.ends_with('\n')) text.pop_back();
  for (size_t at = 0; (at = text.find("\n\t", at)) != text.npos;) text.replace(at, 2, " ");
  return without_secrets(text.substr(text.rfind('\n') + 1)).substr(0, kErrorBytesMax);
}

}  // namespace

Rclone::Rclone(const std::string& remote)
    : Destination(std::string(kRclonePrefix) + without_parameters(remote)),
      root_(remote.ends_with(':') || remote.ends_with('/') ? remote : remote + "/") {}

Status Rclone::run(const std::string& subject, std::vector<std::string> arguments,
                   const ScratchFile* input, ByteSink output) {
  if (cancelled()) return Status(Code::kCancelled);
  // The callers repeat failed operations.  rclone still repeats single requests.
  arguments.insert(arguments.begin() + 1, {"--retries=1", "--ask-password=false", "--log-format="});
  Pipe out, err;
  if (!out.open() || !err.open()) return file_error("a pipe for rclone");
  if (input != nullptr) ::lseek(input->fd(), 0, SEEK_SET);
  const Result<pid_t> pid =
      spawn_rclone(arguments, has_bucket_, input != nullptr ? input->fd() : Spawn::kNull,
                   out.write.get(), err.write.get());
  if (!pid) return pid.status();
  out.write = sdk::Fd();
  err.write = sdk::Fd();
  std::string errors;
  const Status status = read_pipes(out.read.get(), err.read.get(), cancelled(), output, &errors);
  if (!status.ok() && input != nullptr) interrupt_upload(*pid);
  if (!status.ok()) ::kill(-*pid, SIGKILL);
  int result = -1;
  while (::waitpid(*pid, &result, 0) < 0 && errno == EINTR) continue;
  if (!status.ok() || result == 0) return status;
  const int code = WIFEXITED(result) ? WEXITSTATUS(result) : 128 + WTERMSIG(result);
  // rclone repeats the path in many forms.
  const std::string message =
      name().ends_with(kHiddenPath)
          ? "its message is omitted, because the path may contain a secret: use "
            "REMOTE,NAME=VALUE:PATH, and quote each value that contains a colon"
          : last_message(errors);
  return {code == kFolderNotFound || code == kFileNotFound ? Code::kNotFound : Code::kIo,
          fmt::format("{}/{}: rclone {} exited with {}: {}", name(), subject, arguments.front(),
                      code, message)};
}

Result<std::vector<StoredFile>> Rclone::list() {
  Result<std::vector<StoredFile>> files = list_path("");
  // A single "not found" from the storage must not make a backup look new.
  if (files.status().code() == Code::kNotFound) files = list_path("");
  if (files) has_bucket_ = true;
  if (files.status().code() != Code::kNotFound) return files;
  has_bucket_ = false;
  return std::vector<StoredFile>();
}

Result<std::vector<StoredFile>> Rclone::list_with_probe(const std::string& probe) {
  Result<ScratchFile> file = ScratchFile::create();
  if (!file) return file.status();
  Status status = file->append("probe\n");
  if (status.ok()) status = write(probe, *file);
  if (!status.ok()) return status;
  Result<std::vector<StoredFile>> files = list();
  // If this fails, pruning removes the file later.
  static_cast<void>(remove({probe}));
  if (files && std::ranges::find(*files, probe, &StoredFile::path) == files->end())
    return not_done(probe, "listed");
  return files;
}

Result<std::vector<StoredFile>> Rclone::list_path(const std::string& path) {
  std::string text;
  const auto append = [&](Bytes piece) {
    text += piece;
    return Status();
  };
  const Status status = run(path,
                            {"lsf", "-R", "--max-depth=2", "--files-only", "--format=sp",
                             "--no-traverse", "--", root_ + path},
                            {}, append);
  // A listing that fails after some lines is incomplete.
  if (!status.ok()) return text.empty() ? status : Status(Code::kIo, status.message());
  std::vector<StoredFile> files;
  for (Bytes rest = text; !rest.empty();) {
    const Bytes line = rest.substr(0, rest.find('\n'));  // "SIZE;PATH"
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    const size_t separator = line.find(';');
    files.push_back({std::string(line.substr(separator + 1)),
                     sdk::parse_number<uint64_t>(line.substr(0, separator)).value_or(0)});
  }
  return files;
}

Status Rclone::read(const std::string& path, ByteSink sink) {
  bool is_empty = true;
  const auto forward = [&](Bytes piece) {
    is_empty = false;
    return sink(piece);
  };
  const Status status = run(path, {"cat", "--no-traverse", "--", root_ + path}, {}, forward);
  if (status.ok() ? !is_empty : status.code() != Code::kNotFound) return status;
  // Only a listing tells a missing or empty file from a failed request.
  const Result<std::vector<StoredFile>> files = list();
  if (!files) return files.status();
  const auto file = std::ranges::find(*files, path, &StoredFile::path);
  if (file == files->end() && !files->empty())
    return {Code::kNotFound, fmt::format("{}/{} does not exist", name(), path)};
  if (file != files->end() && file->bytes == 0 && is_empty) return Status();
  return not_done(path, "read");
}

Result<bool> Rclone::writes_atomically() {
  if (kind_ != Kind::kUnknown) return kind_ == Kind::kBucket;
  std::string text;
  const auto append = [&](Bytes piece) {
    text += piece;
    return Status();
  };
  if (Status s = run("", {"backend", "features", "--", root_}, {}, append); !s.ok()) return s;
  auto document = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!document.is_object()) return not_done("", "described");
  // SMB's shares count as buckets too, but it can rename.
  const bool is_bucket =
      document["Features"]["BucketBased"] == true && document["Features"]["Move"] == false;
  kind_ = is_bucket ? Kind::kBucket : Kind::kFiles;
  return is_bucket;
}

// rclone sends a checksum, which Object Lock demands, only if its source is a file.
Status Rclone::write(const std::string& path, const ScratchFile& file) {
  Status status = run(
      path, {"copyto", "--copy-links", "--no-check-dest", "--", "/proc/self/fd/0", root_ + path},
      &file, kIgnoreOutput);
  // If the last listing was wrong, every upload fails for lack of the right to create the bucket.
  if (!status.ok() && !has_bucket_) static_cast<void>(list());
  return status;
}

Status Rclone::rename(const std::string& from, const std::string& to, uint64_t bytes) {
  Status status =
      run(to, {"moveto", "--ignore-times", "--", root_ + from, root_ + to}, {}, kIgnoreOutput);
  if (!status.ok()) return status;
  const Result<std::vector<StoredFile>> files = list_path(to);
  if (!files) return files.status();
  const bool is_there = files->size() == 1 && files->front().bytes == bytes &&
                        to.ends_with("/" + files->front().path);
  return is_there ? Status() : not_done(to, "stored");
}

Status Rclone::remove(const std::vector<std::string>& paths) {
  if (paths.empty()) return Status();
  Result<ScratchFile> names = ScratchFile::create();
  if (!names) return names.status();
  if (Status s = names->append(fmt::format("{}\n", fmt::join(paths, "\n"))); !s.ok()) return s;
  Status status = run("", {"delete", "--files-from-raw=-", "--no-traverse", "--", root_}, &*names,
                      kIgnoreOutput);
  if (!status.ok()) return status;
  const Result<std::vector<StoredFile>> files = list();
  if (!files) return files.status();
  const std::set<Bytes> removed(paths.begin(), paths.end());
  for (const StoredFile& file : *files) {
    if (removed.contains(file.path)) return not_done(file.path, "removed");
  }
  return Status();
}

Status Rclone::not_done(const std::string& path, const char* action) const {
  return {Code::kIo, fmt::format("{}/{} was not {}: a request of rclone has failed, so check the "
                                 "storage and the access rights",
                                 name(), path, action)};
}

}  // namespace kvstore::backup
