#include "credentials.hpp"

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <fstream>

#include <kvstore/sdk/text/secret.hpp>

#include <fcntl.h>
#include <termios.h>
#include <unistd.h>

#include "display.hpp"
#include "host/user_path.hpp"
#include "value_io.hpp"

namespace kvstore::cli {
namespace {

constexpr size_t kSecretBytesMax = 16384;  // the token of an outside issuer can list many groups

std::string variable(const char* name) {
  const char* value = std::getenv(name);
  return value != nullptr ? value : "";
}

std::string without_final_cr(std::string text) {
  if (text.ends_with('\r')) text.pop_back();
  return text;
}

// Returns true for the commands that send no request.
bool is_local(const std::string& command) {
  return command.starts_with("cert ") || command == "audit" || command == "snapshot status" ||
         command == "snapshot restore" || command == "snapshot convert" ||
         command.starts_with("data-dir ") ||
         (command.starts_with("backup ") && command != "backup run");
}

// Returns the secret from the flag's file, from $NAME_FILE or from $NAME; "" if none is set.
client::Result<std::string> find_secret(std::string file, const std::string& name, Io& io,
                                        std::string* source) {
  if (file.empty()) {
    std::vector<std::string> warnings;
    const auto path = host::resolve_path(variable((name + "_FILE").c_str()), &warnings);
    if (!path) return usage_error(name + "_FILE: " + path.status().message());
    for (const std::string& warning : warnings)
      io.err << "kvstore-client: " << escape(warning) << '\n';
    file = *path;
  }
  *source = file == "-" || file == "/dev/stdin" ? "" : file;
  if (!file.empty()) return read_secret(file, io);
  return without_final_cr(variable(name.c_str()));
}

}  // namespace

client::Result<std::string> read_secret(const std::string& path, Io& io) {
  errno = 0;
  std::ifstream file;
  if (path != "-") file.open(path, std::ios::binary);
  std::istream& in = path == "-" ? io.in : file;
  const std::string name = path == "-" ? "standard input" : path;
  if (!in) return usage_error(file_error(name));
  std::string text, problem;
  // Stop at the end of the secret's line.  On standard input a value may follow, so a line of
  // blanks counts as the secret there.
  for (char c = 0; in.get(c);) {
    text += c;
    const std::string_view line = c == '\n' ? sdk::parse_secret(text, &problem).value_or("") : "";
    if (!(path == "-" ? line : sdk::trim(line)).empty()) break;
    if (text.size() > kSecretBytesMax) {
      return usage_error(name + ": the first line is longer than 16384 bytes");
    }
  }
  if (in.bad()) return usage_error(file_error(name));
  const auto line = sdk::parse_secret(text, &problem);
  if (!line) return usage_error(name + " " + problem);
  return std::string(*line);
}

client::Result<std::string> prompt_secret(const std::string& prompt, const std::string& remedy) {
  const int fd = ::open("/dev/tty", O_RDWR | O_NOCTTY | O_CLOEXEC);
  termios before{};
  if (fd < 0 || ::tcgetattr(fd, &before) != 0) {
    if (fd >= 0) ::close(fd);
    return usage_error("there is no terminal to ask for the password: " + remedy);
  }
  // Ctrl-C ends the line instead of the process, so that the echo can be restored first.
  termios hidden = before;
  hidden.c_lflag = (hidden.c_lflag | ICANON) & ~static_cast<tcflag_t>(ECHO | ISIG);
  hidden.c_cc[VEOL] = before.c_cc[VINTR];
  std::string line(kSecretBytesMax, '\0');
  const bool asked =
      ::tcsetattr(fd, TCSAFLUSH, &hidden) == 0 && ::write(fd, prompt.data(), prompt.size()) > 0;
  const ssize_t got = asked ? ::read(fd, line.data(), line.size()) : -1;
  ::tcsetattr(fd, TCSANOW, &before);
  [[maybe_unused]] const ssize_t ignored = ::write(fd, "\n", 1);
  ::close(fd);
  line.resize(got > 0 ? static_cast<size_t>(got) : 0);
  if (line.ends_with(static_cast<char>(before.c_cc[VINTR]))) std::raise(SIGINT);
  if (line.size() < 2 || line.back() != '\n') return usage_error("no password was entered");
  line.pop_back();
  return line;
}

std::optional<client::Error> load_credentials(Options* options, Io& io) {
  if (is_local(options->command)) return std::nullopt;
  SecurityOptions& security = options->security;
  if (!security.tls_dir.empty()) security.tls = client::TlsOptions::of_directory(security.tls_dir);
  if (!security.ca_file.empty()) security.tls.ca_file = security.ca_file;
  // A flag overrides the environment.  There, a token overrides a user, except for a new login.
  const bool wants_password =
      !security.user.empty() || !security.password_file.empty() || options->command == "auth login";
  if (!wants_password) {
    auto token = find_secret(security.token_file, "KVSTORE_TOKEN", io, &security.secret_file);
    if (!token) return token.error();
    security.token = sdk::trim(*token);
    if (!security.token.empty()) return std::nullopt;
  }
  if (security.user.empty()) security.user = without_final_cr(variable("KVSTORE_USER"));
  if (security.user.empty()) {
    if (wants_password) return usage_error("no user is given: pass --user or set KVSTORE_USER");
    return std::nullopt;
  }
  auto password =
      find_secret(security.password_file, "KVSTORE_PASSWORD", io, &security.secret_file);
  if (password && password->empty()) {
    password = prompt_secret("Password of " + escape(security.user) + ": ",
                             "pass --password-file or set KVSTORE_PASSWORD");
  }
  if (!password) return password.error();
  security.password = std::move(*password);
  return std::nullopt;
}

}  // namespace kvstore::cli
