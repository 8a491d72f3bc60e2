// The kvstore.api/1 table for a C++ class.
#pragma once

#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::net {

// An Instance is constructed from the host and the options, and has start(), stop() and
// bound_address(). All of them may throw.
template <typename Instance>
constexpr kvs_api_api api_table() {
  kvs_api_api table{};
  table.struct_size = sizeof table;
  table.open = [](const kvs_host* host, const kvs_api_options* options, kvs_api** out,
                  kvs_error* err) noexcept {
    return sdk::guard(err, [&] {
      *out = reinterpret_cast<kvs_api*>(new Instance(host, sdk::copy_options(options)));
    });
  };
  table.start = [](kvs_api* api, kvs_error* err) noexcept {
    return sdk::guard(err, [&] { reinterpret_cast<Instance*>(api)->start(); });
  };
  table.stop = [](kvs_api* api) noexcept {
    sdk::guard(nullptr, [&] { reinterpret_cast<Instance*>(api)->stop(); });
  };
  table.close = [](kvs_api* api) noexcept {
    sdk::guard(nullptr, [&] { delete reinterpret_cast<Instance*>(api); });
  };
  table.bound_address = [](kvs_api* api, kvs_slice_sink sink, void* ctx) noexcept {
    return sdk::guard(nullptr, [&] {
      const std::string address = reinterpret_cast<Instance*>(api)->bound_address();
      const kvs_slice slice = sdk::slice(address);
      return sink(ctx, &slice);
    });
  };
  return table;
}

}  // namespace kvstore::net
