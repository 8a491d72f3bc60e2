// The part of a checking proxy that is the same for all interfaces.
#pragma once

#include <atomic>
#include <memory>

#include "plugin/contract.hpp"

namespace kvstore::plugin {

// The base of `Proxy`. Its static functions are entries for the proxy's table.
template <typename Proxy, typename Table, typename Handle>
struct CheckedInstance {
  // Handles are opaque to the host, so the proxy substitutes its own object.
  static Proxy& of(Handle* handle) {
    KVS_ASSERT(handle != nullptr);
    return *reinterpret_cast<Proxy*>(handle);
  }

  template <typename Options>
  kvs_status open(const kvs_host* host, const Options& options, kvs_error* err) {
    const kvs_status status =
        contract.check_status("open", table->open(host, &options, &inner, err), err);
    return contract.check_handle("open", status, inner, err);
  }

  static kvs_status start(Handle* handle, kvs_error* err) noexcept {
    Proxy& p = of(handle);
    KVS_ASSERT(!p.running);
    p.running = true;
    const kvs_status status = p.contract.check_status("start", p.table->start(p.inner, err), err);
    if (status != KVS_OK) p.running = false;
    return status;
  }
  template <auto check_stopped>
  static void stop(Handle* handle) noexcept {
    Proxy& p = of(handle);
    KVS_ASSERT(p.running);
    p.table->stop(p.inner);
    p.running = false;
    check_stopped(p);
  }
  static void close(Handle* handle) noexcept {
    const std::unique_ptr<Proxy> p(&of(handle));
    KVS_ASSERT(!p->running);
    p->table->close(p->inner);
  }

  static const void* get_extension(Handle* handle, const char* id) noexcept {
    KVS_ASSERT(id != nullptr);
    return of(handle).table->get_extension(of(handle).inner, id);
  }
  static kvs_status stats(Handle* handle, kvs_slice_sink sink, void* ctx) noexcept {
    return of(handle).describe("stats", &Table::stats, sink, ctx);
  }
  static kvs_status bound_address(Handle* handle, kvs_slice_sink sink, void* ctx) noexcept {
    return of(handle).describe("bound_address", &Table::bound_address, sink, ctx);
  }

  const Table* const table;
  Handle* inner = nullptr;
  const Contract contract;
  std::atomic<bool> running{false};  // between start() and the return of stop()

 private:
  friend Proxy;
  CheckedInstance(const Table* t, const Contract& c) : table(t), contract(c) {}

  kvs_status describe(const char* call, auto function, kvs_slice_sink sink, void* ctx) const {
    KVS_ASSERT(sink != nullptr);
    return contract.check_status(call, (table->*function)(inner, sink, ctx), nullptr);
  }
};

}  // namespace kvstore::plugin
