// A view of which some pairs cannot be read.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <utility>

#include "kv/store.hpp"

namespace kvstore::test {

using PairNames = std::set<std::pair<uint32_t, std::string>>;  // table and key

class DamagedView final : public kv::View {
 public:
  // With `hides_keys`, as in a damaged block of a table, not even their keys can be listed.
  DamagedView(std::unique_ptr<kv::View> intact, PairNames damaged, bool hides_keys = false)
      : intact_(std::move(intact)), damaged_(std::move(damaged)), hides_keys_(hides_keys) {}

  Result<kv::AppliedMark> applied() override { return intact_->applied(); }
  Status get(uint32_t table, Bytes key, const kv::GetSink& sink) override {
    return is_damaged(table, key) ? damage() : intact_->get(table, key, sink);
  }
  Status scan(const kv::ScanOptions& options, const kv::ScanSink& sink) override {
    bool has_failed = false;
    const Status status = intact_->scan(options, [&](Bytes key, Bytes value) {
      has_failed = (hides_keys_ || !options.keys_only) && is_damaged(options.table, key);
      return !has_failed && sink(key, value);
    });
    return has_failed ? damage() : status;
  }
  Result<std::unique_ptr<kv::Cursor>> cursor(const kv::ScanOptions&) override { return damage(); }

 private:
  static Status damage() { return corrupt("a wrong checksum"); }
  bool is_damaged(uint32_t table, Bytes key) const {
    return damaged_.contains({table, std::string(key)});
  }

  const std::unique_ptr<kv::View> intact_;
  const PairNames damaged_;
  const bool hides_keys_;
};

}  // namespace kvstore::test
