// The host's TLS service as C++ objects.  kvstore/abi/tls.h has the rules.
//
//   sdk::Tls tls(host, KVS_TLS_CLIENTS);            // in the plugin's open()
//   sdk::TlsSession session = tls.accept(fd);       // if tls.mode() is not KVS_TLS_OFF
//   sdk::TlsStep step = session.handshake();        // repeat while step.ok() and step.want is set
#pragma once

#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <kvstore/abi/host.h>
#include <kvstore/abi/tls.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::sdk {

// The first byte that a TLS client sends.
inline constexpr char kTlsFirstByte = 0x16;

// The outcome of one call of a session.
struct TlsStep {
  kvs_status status = KVS_OK;
  size_t bytes = 0;
  uint32_t want = KVS_TLS_WANT_NOTHING;

  bool ok() const { return status == KVS_OK; }
};

// Owns a session, but not its socket.  Destroy or close() it before the socket is closed.
// Concurrency: one thread at a time.
class TlsSession {
 public:
  TlsSession() = default;
  TlsSession(const kvs_tls* table, kvs_tls_session* session) : table_(table), session_(session) {}
  TlsSession(TlsSession&& other) noexcept { *this = std::move(other); }
  TlsSession& operator=(TlsSession&& other) noexcept {
    std::swap(table_, other.table_);
    std::swap(session_, other.session_);
    return *this;
  }
  ~TlsSession() { close(); }

  explicit operator bool() const { return session_ != nullptr; }
  void close() noexcept {
    if (session_ != nullptr) table_->close(std::exchange(session_, nullptr));
  }

  // The other functions require an open session.  `err` receives the reason for a failure.
  TlsStep handshake(kvs_error* err = nullptr) { return step(table_->handshake, err); }
  TlsStep read(std::span<char> room, kvs_error* err = nullptr) {
    return step(table_->read, err, reinterpret_cast<uint8_t*>(room.data()), room.size());
  }
  TlsStep write(std::span<const kvs_slice> parts, kvs_error* err = nullptr) {
    return step(table_->write, err, parts.data(), static_cast<uint32_t>(parts.size()));
  }
  TlsStep write(std::string_view bytes, kvs_error* err = nullptr) {
    const kvs_slice part = slice(bytes);
    return write({&part, 1}, err);
  }
  void shutdown() { table_->shutdown(session_); }
  bool has_pending_input() const { return table_->pending(session_) != 0; }

  // These throw Error before the handshake is complete.
  std::string protocol() const { return text(table_->protocol); }
  std::string principal() const { return text(table_->principal); }

 private:
  template <typename Function, typename... Args>
  TlsStep step(Function function, kvs_error* err, Args... args) {
    kvs_tls_progress progress{};
    const kvs_status status = function(session_, args..., &progress, err);
    return {status, static_cast<size_t>(progress.bytes), progress.want};
  }

  std::string text(decltype(kvs_tls::principal) function) const {
    std::string out;
    const kvs_status status = function(session_, append_to_string, &out);
    if (status != KVS_OK) throw Error(status, "the TLS session is not established");
    return out;
  }

  const kvs_tls* table_ = nullptr;
  kvs_tls_session* session_ = nullptr;
};

// TLS for one role.  Construct it in the plugin's open().  Copyable.  [any-thread]
class Tls {
 public:
  // `protocols` is the list for ALPN, best first.  Its strings must outlive this object.
  Tls(const kvs_host* host, uint32_t role, std::initializer_list<std::string_view> protocols = {})
      : table_(static_cast<const kvs_tls*>(host->get_extension(host, KVS_TLS_ID))),
        role_(role),
        mode_(table_ == nullptr ? uint32_t{KVS_TLS_OFF} : table_->mode(table_->ctx, role)) {
    for (const std::string_view protocol : protocols) protocols_.push_back(slice(protocol));
  }

  uint32_t mode() const { return mode_; }

  // These start a session on a connected socket.  They throw Error, also if the mode is off.
  TlsSession accept(int fd) const { return open(fd, nullptr); }
  TlsSession dial(int fd, const std::string& host) const { return open(fd, host.c_str()); }

 private:
  TlsSession open(int fd, const char* server_name) const {
    require(mode_ != KVS_TLS_OFF, "TLS is off");
    kvs_tls_session* session = nullptr;
    kvs_error err = make_error();
    const kvs_status status =
        table_->open(table_->ctx, role_, fd, server_name, protocols_.data(),
                     static_cast<uint32_t>(protocols_.size()), &session, &err);
    if (status != KVS_OK) throw Error(status, err.message);
    return {table_, session};
  }

  const kvs_tls* table_;
  uint32_t role_, mode_;
  std::vector<kvs_slice> protocols_;
};

}  // namespace kvstore::sdk
