// The engine's watches.
#include "kv/commands/validate.hpp"
#include "plugin/status.hpp"
#include "runtime/engine.hpp"
#include "runtime/engine_convert.hpp"
#include "runtime/watch_service.hpp"

namespace kvstore::node::runtime {
namespace {

Result<kv::WatchOptions> options_from_abi(const kvs_watch_options& o, const EngineLimits& limits) {
  constexpr uint32_t kKnown = KVS_WATCH_PREV | KVS_WATCH_PROGRESS | KVS_WATCH_REPORT_COMPACTED;
  if ((o.flags & ~kKnown) != 0) return unknown_flags("kvs_watch_options.flags", o.flags, kKnown);
  Result<kv::Range> range = range_from_abi(o.range, limits);
  if (!range) return range.status();
  if (Status s = kv::validate_range(*range); !s.ok()) return s;
  kv::WatchOptions out;
  out.range = std::move(*range);
  out.from_revision = o.from_revision;
  out.with_prev = (o.flags & KVS_WATCH_PREV) != 0;
  out.with_progress = (o.flags & KVS_WATCH_PROGRESS) != 0;
  out.credit = o.credit;
  return out;
}

WatchService& service_of(void* ctx) {
  return *static_cast<Engine::Frontend*>(ctx)->engine().parts().watches;
}

}  // namespace

kvs_status engine_watch_open(void* ctx, const kvs_call* call, const kvs_watch_options* given,
                             kvs_watch_fn fn, void* user, kvs_watch** out,
                             kvs_error* err) noexcept {
  if (const auto c = call_from_abi(call); !c) return plugin::fill_error(err, c.status());
  const Result<kvs_watch_options> o = struct_from_abi(given, "kvs_watch_options");
  if (!o) return plugin::fill_error(err, o.status());
  const EngineLimits& limits = static_cast<Engine::Frontend*>(ctx)->engine().limits();
  Result<kv::WatchOptions> options = options_from_abi(*o, limits);
  if (!options) return plugin::fill_error(err, options.status());
  const bool allow_compacted = (o->flags & KVS_WATCH_REPORT_COMPACTED) != 0;
  Status opened = service_of(ctx).open(std::move(*options), allow_compacted, fn, user, out);
  return opened.ok() ? KVS_OK : plugin::fill_error(err, opened);
}

}  // namespace kvstore::node::runtime
