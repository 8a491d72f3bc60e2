// Runs another API plugin with an engine that checks credentials, which the host does not do.
//
// The credential of a call selects its outcome:
//   Bearer data      every call but control() and metrics() succeeds
//   Bearer ends -N   the same, and the first change ends a watch with the status -N
//   Bearer -N        the call fails with the status -N
//   any other        UNAUTHENTICATED
// The message of a failure has the credential, and "secure" if KVS_CALL_SECURE was set.
// Options: `plugin` is the path of the plugin; `group` is added to the result of cluster.status.
#include <cstdlib>
#include <list>
#include <mutex>

#include <kvstore/sdk/api_table.hpp>
#include <kvstore/sdk/options.hpp>
#include <kvstore/sdk/plugin.hpp>

#include <dlfcn.h>

namespace {

namespace sdk = kvstore::sdk;

// Returns the status after `prefix` in the credential, or OK.
kvs_status status_after(const kvs_call& call, std::string_view prefix) {
  const std::string credential(sdk::view(call.credential));
  return credential.starts_with(prefix) ? std::atoi(&credential[prefix.size()]) : KVS_OK;
}

kvs_status admit(const kvs_call* call, bool is_data, kvs_error* err) {
  if (call == nullptr) return KVS_OK;
  const std::string credential(sdk::view(call->credential));
  if (is_data && (credential == "Bearer data" || status_after(*call, "Bearer ends ") != KVS_OK))
    return KVS_OK;
  const kvs_status chosen = status_after(*call, "Bearer ");
  return sdk::fail(err, chosen != KVS_OK ? chosen : KVS_E_UNAUTHENTICATED,
                   "<" + credential + ((call->flags & KVS_CALL_SECURE) != 0 ? "> secure" : ">"));
}

struct EndingWatch {
  static void deliver(void* self, kvs_status status, const kvs_event*, uint32_t n,
                      uint64_t revision) noexcept {
    auto& watch = *static_cast<EndingWatch*>(self);
    if (watch.ended) return;
    if (n != 0) status = watch.end;
    watch.ended = status != KVS_OK;
    watch.fn(watch.user, status, nullptr, 0, revision);
  }

  kvs_watch_fn fn;
  void* user;
  kvs_status end;
  bool ended = false;
};

struct PendingVerb {
  static void complete(void* self, const kvs_result* result) noexcept {
    const std::unique_ptr<PendingVerb> verb(static_cast<PendingVerb*>(self));
    kvs_result changed = *result;
    std::string json(sdk::view(result->json));
    if (verb->group != 0 && result->status == KVS_OK)
      json.insert(1, "\"group\":" + std::to_string(verb->group) + ",");
    changed.json = sdk::slice(json);
    verb->done(verb->user, &changed);
  }

  kvs_done done;
  void* user;
  uint64_t group;
};

class Guard {
 public:
  Guard(const kvs_host* host, kvs_api_options options) : real_(*options.engine), engine_(real_) {
    sdk::Options given(options.config_json);
    group_ = given.unsigned_integer("group", 0, 0, 255);
    void* library = dlopen(given.string("plugin", "").c_str(), RTLD_NOW | RTLD_LOCAL);
    sdk::require(library != nullptr, "cannot load the plugin");
    const auto entry = reinterpret_cast<kvs_plugin_entry_fn>(dlsym(library, KVS_PLUGIN_ENTRY_NAME));
    table_ = static_cast<const kvs_api_api*>(entry()->get_interface(KVS_API_ID));
    engine_.ctx = this;
    engine_.txn = checked<&kvs_engine::txn, true>;
    engine_.read_open = checked<&kvs_engine::read_open, true>;
    engine_.upload_open = checked<&kvs_engine::upload_open, true>;
    engine_.blob_open = checked<&kvs_engine::blob_open, true>;
    engine_.metrics = checked<&kvs_engine::metrics, false>;
    engine_.watch_open = watch_open;
    engine_.control = control;
    engine_.get_extension = [](void*, const char*) noexcept -> const void* { return nullptr; };
    engine_.calls_end = [](void* ctx) noexcept { of(ctx).real_.calls_end(of(ctx).real_.ctx); };
    options.engine = &engine_;
    options.config_json = sdk::slice(R"({"event_loops": 1})");
    sdk::require(table_->open(host, &options, &api_, nullptr) == KVS_OK, "cannot open the plugin");
  }
  ~Guard() { table_->close(api_); }

  void start() { sdk::require(table_->start(api_, nullptr) == KVS_OK, "cannot start the plugin"); }
  void stop() { table_->stop(api_); }
  std::string bound_address() {
    std::string address;
    table_->bound_address(api_, sdk::append_to_string, &address);
    return address;
  }

 private:
  static Guard& of(void* ctx) { return *static_cast<Guard*>(ctx); }

  template <auto kFunction, bool kIsData, typename... Args>
  static kvs_status checked(void* ctx, const kvs_call* call, Args... args) noexcept {
    const kvs_status status = admit(call, kIsData, std::get<kvs_error*>(std::tuple(args...)));
    return status != KVS_OK ? status : (of(ctx).real_.*kFunction)(of(ctx).real_.ctx, call, args...);
  }

  static kvs_status watch_open(void* ctx, const kvs_call* call, const kvs_watch_options* options,
                               kvs_watch_fn fn, void* user, kvs_watch** out,
                               kvs_error* err) noexcept {
    if (const kvs_status end = status_after(*call, "Bearer ends "); end != KVS_OK) {
      std::lock_guard lock(of(ctx).mutex_);
      user = &of(ctx).watches_.emplace_back(EndingWatch{fn, user, end});
      fn = EndingWatch::deliver;
    }
    return checked<&kvs_engine::watch_open, true>(ctx, call, options, fn, user, out, err);
  }

  static kvs_status control(void* ctx, const kvs_call* call, const char* verb,
                            const kvs_slice* json, kvs_done done, void* user,
                            kvs_error* err) noexcept {
    const bool is_status = std::string_view(verb) == "cluster.status";
    auto* pending = new PendingVerb{done, user, is_status ? of(ctx).group_ : 0};
    const kvs_status status = checked<&kvs_engine::control, false>(
        ctx, call, verb, json, PendingVerb::complete, pending, err);
    if (status != KVS_OK) delete pending;
    return status;
  }

  const kvs_engine& real_;
  kvs_engine engine_;  // what the other plugin sees
  uint64_t group_ = 0;
  const kvs_api_api* table_ = nullptr;
  kvs_api* api_ = nullptr;
  std::mutex mutex_;  // guards watches_
  std::list<EndingWatch> watches_;
};

constexpr kvs_api_api kTable = sdk::api_table<Guard>();
constexpr kvs_plugin_manifest kManifest = sdk::manifest<kTable>({.id = "test.api-guard",
                                                                 .version = "0.1.0",
                                                                 .summary = "Checks credentials",
                                                                 .config_schema = nullptr});

}  // namespace

KVS_PLUGIN_ENTRY(kManifest)
