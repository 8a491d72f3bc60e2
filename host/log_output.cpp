#include "host/log_output.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <optional>
#include <vector>

#include <kvstore/sdk/text/control.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bounded_queue.hpp"
#include "base/utc.hpp"

namespace kvstore::host {
namespace {

constexpr int kFlushStepMs = 5;
constexpr int kFlushMsMax = 2'000;
constexpr int kNewTargetMs = 200;  // how often a blocked writer checks for a new target
constexpr std::chrono::seconds kFileCheckInterval{1};

std::atomic<uint64_t> g_dropped{0};

std::string timestamp() {
  auto now = std::chrono::system_clock::now().time_since_epoch();
  auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
  return format_utc_ms(static_cast<uint64_t>(ms));
}

std::string in_quotes(std::string_view text) {
  std::string out = "\"";
  for (size_t at = 0, length = 0; at < text.size(); at += std::max<size_t>(length, 1)) {
    length = sdk::utf8_length(text.substr(at));
    const std::string_view character = text.substr(at, std::max<size_t>(length, 1));
    switch (text[at]) {
      case '"':
        out += "\\\"";
        break;
      case '\\':
        out += "\\\\";
        break;
      case '\n':
        out += "\\n";
        break;
      case '\r':
        out += "\\r";
        break;
      case '\t':
        out += "\\t";
        break;
      default:
        if (length != 0 && !sdk::control_code(character)) {
          out += character;
        } else {
          for (char c : character) out += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
        }
    }
  }
  return out += '"';
}

}  // namespace

std::string logfmt_value(std::string_view text) {
  std::string quoted = in_quotes(text);
  const bool has_escapes = quoted.size() != text.size() + 2;
  if (text.empty() || has_escapes || text.find_first_of(" =") != text.npos) return quoted;
  return std::string(text);
}

namespace {

struct LogLine {
  LogLevel level;
  std::string text;  // begins with the field "ts"
};

LogLine format_line(LogLevel level, std::string_view module, const std::string& node,
                    const std::string& message) {
  // Always quote the message, so that people and simple tools can find it easily.
  return {level, fmt::format("ts={} level={} module={} node={} msg={}\n", timestamp(),
                             level_name(level), logfmt_value(module), node, in_quotes(message))};
}

// Replaces the time, which the journal records itself, with a priority.  See sd-daemon(3).
std::string journal_text(const LogLine& line) {
  const char* priority = line.level >= LogLevel::kError  ? "<3>"
                         : line.level == LogLevel::kWarn ? "<4>"
                         : line.level == LogLevel::kInfo ? "<6>"
                                                         : "<7>";
  return priority + line.text.substr(line.text.find(' ') + 1);
}

int open_file(const std::string& path) {
  return ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
}

}  // namespace

// State used by the writer thread.
struct LogOutput::Writer {
  struct Target {
    std::string path;  // empty: stderr
    int fd = -1;
  };

  explicit Writer(std::string node_name) : node(std::move(node_name)) {}
  ~Writer() {
    close_target();
    if (next) ::close(next->fd);
  }

  void run();
  void write_line(const LogLine& line);
  bool write_all(const LogLine& line);
  bool wait_writable();
  void report_dropped();
  void switch_target();
  void check_file();
  void close_target() {
    if (target.fd >= 0) ::close(target.fd);
    target.fd = -1;
  }

  const std::string node;
  const bool has_journal = stderr_is_journal();
  BoundedQueue<LogLine> queue{kLogLinesMax, kLogBytesMax};
  std::atomic<uint64_t> accepted{0};  // lines
  std::atomic<uint64_t> handled{0};   // lines written or dropped after they were accepted
  std::atomic<uint64_t> dropped{0};
  std::mutex mutex;  // guards next
  std::optional<Target> next;

  // Accessed only by the writer thread.
  Target target;
  uint64_t dropped_reported = 0;
  bool has_partial_line = false;  // a partial line has been written
  std::chrono::steady_clock::time_point checked;
};

void LogOutput::Writer::run() {
  std::vector<LogLine> lines;
  while (queue.drain(&lines)) {
    for (const LogLine& line : lines) {
      write_line(line);
      ++handled;
    }
    if (dropped != dropped_reported) report_dropped();
  }
}

void LogOutput::Writer::write_line(const LogLine& line) {
  switch_target();
  check_file();
  if (dropped != dropped_reported) report_dropped();
  if (!write_all(line)) {
    ++dropped;
    ++g_dropped;
  }
}

void LogOutput::Writer::report_dropped() {
  const uint64_t now = dropped;
  const std::string text =
      fmt::format("{} log lines were dropped: the log was not being read, or its disk was full",
                  now - dropped_reported);
  if (write_all(format_line(LogLevel::kWarn, "log", node, text))) dropped_reported = now;
}

// Returns false if the line could not be written completely.
bool LogOutput::Writer::write_all(const LogLine& line) {
  std::string text = has_journal && target.path.empty() ? journal_text(line) : line.text;
  if (has_partial_line) text = '\n' + text;
  size_t done = 0;
  while (done < text.size()) {
    if (!wait_writable()) return false;
    const ssize_t n =
        ::write(target.fd, text.data() + done, std::min<size_t>(text.size() - done, PIPE_BUF));
    if (n > 0) {
      done += static_cast<size_t>(n);
      has_partial_line = done < text.size();
    } else if (n < 0 && errno != EINTR && errno != EAGAIN) {
      return false;
    }
  }
  return true;
}

// Waits until the target is writable, switching to a new target if one is set.  A writable pipe
// accepts at least PIPE_BUF bytes without blocking.
bool LogOutput::Writer::wait_writable() {
  while (target.fd >= 0) {
    pollfd one{target.fd, POLLOUT, 0};
    if (::poll(&one, 1, kNewTargetMs) > 0) return true;
    switch_target();
  }
  return false;
}

void LogOutput::Writer::switch_target() {
  std::lock_guard lock(mutex);
  if (!next) return;
  close_target();
  target = std::move(*next);
  next.reset();
  has_partial_line = false;
}

// Reopens the file if log rotation has renamed or deleted it.
void LogOutput::Writer::check_file() {
  const auto now = std::chrono::steady_clock::now();
  if (target.path.empty() || now - checked < kFileCheckInterval) return;
  checked = now;
  struct stat named {
  }, opened{};
  if (target.fd >= 0 && ::stat(target.path.c_str(), &named) == 0 &&
      ::fstat(target.fd, &opened) == 0 && named.st_ino == opened.st_ino &&
      named.st_dev == opened.st_dev) {
    return;
  }
  close_target();
  target.fd = open_file(target.path);
  has_partial_line = false;
}

// A child process inherits the variable even if its stderr is redirected, so compare the files.
bool stderr_is_journal() {
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat status {};
  return stream != nullptr && ::fstat(STDERR_FILENO, &status) == 0 &&
         stream == fmt::format("{}:{}", status.st_dev, status.st_ino);
}

uint64_t log_lines_dropped() {
  return g_dropped;
}

LogOutput::LogOutput(LogLevels levels, std::string node)
    : writer_(std::make_shared<Writer>(logfmt_value(node))),
      all_levels_{std::move(levels)},
      levels_(&all_levels_.back()),
      node_(writer_->node) {
  writer_->target.fd = ::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
  std::packaged_task<void()> task([writer = writer_] { writer->run(); });
  finished_ = task.get_future();
  thread_ = std::thread(std::move(task));
}

LogOutput::~LogOutput() {
  writer_->queue.close();
  // If the thread is blocked on the log's reader, leave it to exit with the process.
  if (finished_.wait_for(std::chrono::milliseconds(kFlushMsMax)) == std::future_status::ready) {
    thread_.join();
  } else {
    thread_.detach();
  }
}

Status LogOutput::open(const std::string& path) {
  const int fd = path.empty() ? ::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0) : open_file(path);
  if (fd < 0) {
    return Status(Code::kIo, "the log file " + path + " cannot be opened: " + std::strerror(errno) +
                                 "; correct log_file or the permissions of its directory");
  }
  std::lock_guard lock(writer_->mutex);
  if (writer_->next) ::close(writer_->next->fd);
  writer_->next = Writer::Target{path, fd};
  return Status();
}

void LogOutput::set_levels(LogLevels levels) {
  all_levels_.push_back(std::move(levels));
  levels_ = &all_levels_.back();
}

bool LogOutput::enabled(LogLevel level, const char* module) {
  return level >= levels_.load()->of(module);
}

void LogOutput::write(LogLevel level, const char* module, const std::string& line) {
  LogLine formatted = format_line(level, module, node_, line);
  const size_t bytes = formatted.text.size();
  if (writer_->queue.push(std::move(formatted), bytes)) {
    ++writer_->accepted;
  } else {
    ++writer_->dropped;
    ++g_dropped;
  }
}

void LogOutput::flush() const {
  const uint64_t goal = writer_->accepted;
  for (int ms = 0; writer_->handled < goal && ms < kFlushMsMax; ms += kFlushStepMs) {
    const timespec step{0, kFlushStepMs * 1'000'000};
    ::nanosleep(&step, nullptr);
  }
}

}  // namespace kvstore::host
