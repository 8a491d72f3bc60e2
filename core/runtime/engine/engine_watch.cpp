// The engine's watches.
#include "kv/commands/validate.hpp"
#include "plugin/status.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/engine/engine_convert.hpp"
#include "runtime/engine/watch_service.hpp"

namespace kvstore::node::runtime {
namespace {

Result<kv::WatchOptions> options_from_abi(const kvs_watch_options& o, const EngineLimits& limits) {
  constexpr uint32_t kKnown =
      KVS_WATCH_PREV | KVS_WATCH_PROGRESS | KVS_WATCH_REPORT_COMPACTED | KVS_WATCH_ORIGIN;
  if ((o.flags & ~kKnown) != 0) return unknown_flags("kvs_watch_options.flags", o.flags, kKnown);
  Result<kv::Range> range = range_from_abi(o.range, limits.key_bytes_max);
  if (!range) return range.status();
  if (Status s = kv::validate_range(*range); !s.ok()) return s;
  kv::WatchOptions out;
  out.range = std::move(*range);
  out.from_revision = o.from_revision;
  out.with_prev = (o.flags & KVS_WATCH_PREV) != 0;
  out.with_progress = (o.flags & KVS_WATCH_PROGRESS) != 0;
  out.with_origin = (o.flags & KVS_WATCH_ORIGIN) != 0;
  out.credit = o.credit;
  return out;
}

}  // namespace

kvs_status engine_watch_open(void* ctx, const kvs_call* call, const kvs_watch_options* given,
                             kvs_watch_fn fn, void* user, kvs_watch** out,
                             kvs_error* err) noexcept {
  const Result<kvs_call> c = call_from_abi(call);
  if (!c) return plugin::fill_error(err, c.status());
  const Result<kvs_watch_options> o = struct_from_abi(given, "kvs_watch_options");
  if (!o) return plugin::fill_error(err, o.status());
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  Engine& engine = frontend->engine();
  Result<kv::WatchOptions> options = options_from_abi(*o, engine.limits());
  if (!options) return plugin::fill_error(err, options.status());
  Gate& gate = engine.gate();
  WatchService* service = engine.parts().watches;
  const auto range = std::make_shared<const kv::Range>(options->range);
  const Access access{.range = range.get(), .local_state = true};
  const AuditRecord audit = frontend->audit(*c, AuditAction::kWatch);
  audit.add(*range);
  Verdict verdict = gate.judge(*c, access);
  if (!verdict.pending) {
    gate.count(verdict);
    if (Status s = audit_verdict(audit, verdict); !s.ok())
      return plugin::fill_error(err, audit.conclude(s));
  }
  // The oldest revision must not be revealed before the watch is allowed.
  const bool allow_compacted = (o->flags & KVS_WATCH_REPORT_COMPACTED) != 0 || !verdict.status.ok();
  const Result<uint64_t> id = service->open(std::move(*options), allow_compacted,
                                            verdict.limited_user, client_of(*c), fn, user, out);
  if (!id) return plugin::fill_error(err, audit.conclude(id.status()));
  const auto admit = [service, range, audit, watch = *id](Verdict last) {
    last.status = audit.conclude(audit_verdict(audit, last));
    service->admit(watch, std::move(last));
  };
  if (!verdict.pending || !gate.defer(*c, access, 0, &verdict, admit)) admit(std::move(verdict));
  return KVS_OK;
}

}  // namespace kvstore::node::runtime
