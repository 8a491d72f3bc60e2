// Counts what is read through a view.
#pragma once

#include <memory>
#include <utility>

#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv::test {

struct ReadCounts {
  int reads = 0;           // of single changes
  int scanned_values = 0;  // whole ones, of any table
  int cursors = 0;
  int head_scans = 0;
};

class CountingView final : public View {
 public:
  CountingView(std::unique_ptr<View> view, ReadCounts* counts)
      : view_(std::move(view)), counts_(*counts) {}
  Result<AppliedMark> applied() override { return view_->applied(); }
  Status get(uint32_t table, Bytes key, const GetSink& sink) override {
    counts_.reads += table == kTableChanges ? 1 : 0;
    return view_->get(table, key, sink);
  }
  Status scan(const ScanOptions& options, const ScanSink& sink) override {
    return view_->scan(options, [&](Bytes key, Bytes value) {
      ++counts_.scanned_values;
      return sink(key, value);
    });
  }
  Status scan_heads(const ScanOptions& options, const HeadScanSink& sink) override {
    ++counts_.head_scans;
    return view_->scan_heads(options, sink);
  }
  Result<std::unique_ptr<Cursor>> cursor(const ScanOptions& options) override {
    ++counts_.cursors;
    return view_->cursor(options);
  }
  const VersionHints* hints() const override { return view_->hints(); }

 private:
  const std::unique_ptr<View> view_;
  ReadCounts& counts_;
};

}  // namespace kvstore::kv::test
