// Adapts a state plugin to kv::Store.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "kv/store.hpp"
#include "plugin/state_store.hpp"

namespace kvstore::node::runtime {

class StateAdapter : public kv::Store {
 public:
  explicit StateAdapter(plugin::StateStore* store) : store_(store) {}

  Status get_many(uint32_t space, std::span<const Bytes> keys,
                  const kv::GetManySink& sink) override;
  Status write(std::span<const kv::WriteOp> ops, const kv::AppliedMark& applied) override;
  // A store may limit its views (readers_max in storage-sqlite). At the limit, this asks readers to
  // release theirs.
  Result<std::unique_ptr<kv::View>> open_view() override;
  // Makes all earlier writes durable.
  Status sync() { return store_->sync().status(); }

  // `release` must release one view, or wait briefly if all are in use. It returns false if no view
  // is held. It runs on any thread that opens a view. Set it before the first view is opened.
  void set_release_view(std::function<bool()> release) { release_view_ = std::move(release); }

  // Bytes written since the last call.
  uint64_t take_written_bytes() { return written_bytes_.exchange(0); }

 private:
  plugin::StateStore* store_;
  std::function<bool()> release_view_;
  std::vector<kvs_slice> slices_;  // [apply-thread] scratch
  std::vector<kvs_kv_op> ops_;
  std::atomic<uint64_t> written_bytes_{0};
};

}  // namespace kvstore::node::runtime
