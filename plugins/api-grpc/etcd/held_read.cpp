#include "etcd/held_read.hpp"

#include <string>
#include <utility>

namespace kvstore::grpc::etcd {
namespace {

// A reader protects its revision from compactions, but keeps the store from reusing space.
constexpr uint64_t kIdleReaderNs = 60'000'000'000;

}  // namespace

Task<> HeldRead::step(std::function<bool(const Reader&)> fn) {
  return read_.step(engine_call(call_), [this, fn = std::move(fn)](Reader& reader) {
    call_.check_active();
    if (!fn(reader) || !take_slot()) reader = {};
  });
}

void HeldRead::adopt(Reader* reader) {
  if (take_slot()) read_.adopt(std::move(*reader));
}

void HeldRead::release() {
  read_.close_reader();
  slot_.release();
}

bool HeldRead::take_slot() {
  if (slot_.is_held()) return true;
  const std::string name = call_.metadata().credential + call_.metadata().principal;
  const uint64_t user = name.empty() ? 0 : std::hash<std::string>()(name);
  slot_ = api::Permit::acquire(&call_.context().held_readers, user);
  return slot_.is_held();
}

Task<> await_client(Call& call, std::function<void()> release) {
  uint64_t due_ns = call.now_ns() + kIdleReaderNs;
  while (!call.can_send()) {
    co_await call.pause(due_ns);
    call.check_active();
    if (call.now_ns() < due_ns) continue;
    release();
    due_ns = net::kNever;
  }
}

}  // namespace kvstore::grpc::etcd
