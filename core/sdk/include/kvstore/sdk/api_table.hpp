// Builds the table of kvstore.api/1 from a C++ class:
//
//   constexpr kvs_api_api kApi = kvstore::sdk::api_table<Server>();
//
//   class Server {
//    public:
//     Server(const kvs_host* host, const kvs_api_options& options);  // does not listen
//     void start();
//     void stop();
//     std::string bound_address();
//   };
//
// api.h describes each function.  Report a failure by throwing sdk::Error.
#pragma once

#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::sdk {

template <typename Server>
constexpr kvs_api_api api_table() {
  kvs_api_api t{};
  t.struct_size = sizeof t;
  t.open = [](const kvs_host* host, const kvs_api_options* raw, kvs_api** out,
              kvs_error* err) noexcept {
    return guard(err, [&] {
      const kvs_api_options options = copy_options(raw);
      check_flags(options.flags, 0, "open");
      *out = reinterpret_cast<kvs_api*>(new Server(host, options));
    });
  };
  t.start = [](kvs_api* api, kvs_error* err) noexcept {
    return guard(err, [&] { call_void([&] { return reinterpret_cast<Server*>(api)->start(); }); });
  };
  t.stop = [](kvs_api* api) noexcept {
    guard(nullptr, [&] { reinterpret_cast<Server*>(api)->stop(); });
  };
  t.close = [](kvs_api* api) noexcept { delete reinterpret_cast<Server*>(api); };
  t.bound_address = [](kvs_api* api, kvs_slice_sink sink, void* ctx) noexcept {
    return guard(nullptr, [&] {
      const std::string address = reinterpret_cast<Server*>(api)->bound_address();
      const kvs_slice text = slice(address);
      return sink(ctx, &text);
    });
  };
  return t;
}

}  // namespace kvstore::sdk
