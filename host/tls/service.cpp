#include "host/tls/service.hpp"

#include <algorithm>
#include <ctime>

#include <fmt/core.h>

#include "base/log.hpp"
#include "host/tls/peer_host.hpp"
#include "host/tls/table.hpp"

namespace kvstore::host::tls {
namespace {

constexpr int64_t kDaySeconds = 24 * 3600;
constexpr int64_t kWarningSeconds = 30 * kDaySeconds;
// The secure heap cannot grow.  Each connection keeps its key share there, which is usually 32
// bytes.
constexpr size_t kSecureHeapBytes = 8 << 20;
constexpr size_t kSecureBlockBytesMin = 16;

HandshakeMetrics handshake_metrics(const kvs_metrics* table, const char* role) {
  const auto series = [&](const char* result, const char* resumed) {
    return plugin::Metric(
        table, KVS_METRIC_COUNTER, "kvstore_tls_handshakes_total", "TLS handshakes.",
        fmt::format(R"(role="{}",result="{}",resumed="{}")", role, result, resumed));
  };
  return {series("ok", "false"), series("ok", "true"), series("refused", "false"),
          series("failed", "false")};
}

plugin::Metric reload_metric(const kvs_metrics* table, const char* result) {
  return {table, KVS_METRIC_COUNTER, "kvstore_tls_reloads_total",
          "Attempts to load changed TLS files.", fmt::format(R"(result="{}")", result)};
}

struct ExpiryMetrics {
  ExpiryMetrics(const kvs_metrics* table, const char* file)
      : not_after(table, KVS_METRIC_GAUGE, "kvstore_tls_certificate_not_after_seconds",
                  "Expiry of a certificate since the Unix epoch.",
                  fmt::format(R"(file="{}")", file)),
        lifetime(table, KVS_METRIC_GAUGE, "kvstore_tls_certificate_lifetime_seconds",
                 "Length of the validity period of a certificate.",
                 fmt::format(R"(file="{}")", file)) {}

  void set(const Expiry& expiry) const {
    if (expiry.not_after == 0) {
      not_after.hide();
      lifetime.hide();
    } else {
      not_after.set(static_cast<uint64_t>(expiry.not_after));
      lifetime.set(static_cast<uint64_t>(expiry.lifetime));
    }
  }

  plugin::Metric not_after, lifetime;
};

Expiry certificate_expiry(const Context& context) {
  const Verdict& own = context.own_verdict();
  return {context.material()->cert_path, own.not_after, own.lifetime};
}

// Its time is 0 if clients see the node's own certificate.
Expiry api_expiry(const Context& context) {
  const Pair& api = context.material()->api;
  if (api.chain.empty()) return {};
  return {api.cert_path, not_after(api.chain[0].get()), lifetime(api.chain[0].get())};
}

Expiry ca_expiry(const Context& context) {
  const Verdict& own = context.own_verdict();
  return {context.material()->ca_path, own.ca_not_after, own.ca_lifetime};
}

// Returns the expiry of the last client CA.  Its time is 0 if there is no such file.
Expiry client_ca_expiry(const Context& context) {
  Expiry latest;
  for (const Owned<X509>& ca : context.material()->client_cas) {
    if (not_after(ca.get()) > latest.not_after)
      latest = {"", not_after(ca.get()), lifetime(ca.get())};
  }
  return latest;
}

// Issuers of short-lived certificates renew them when a half or a third of the lifetime is left, so
// a fixed threshold alone would report them all the time.
bool is_near(const Expiry& expiry, int64_t now, int64_t seconds, int64_t lifetime_divisor) {
  return expiry.not_after != 0 &&
         expiry.not_after - now < std::min(seconds, expiry.lifetime / lifetime_divisor);
}

void warn_of_expiry(const Context& context, int64_t now) {
  const auto warn = [now](const char* what, const Expiry& expiry) {
    if (!is_near(expiry, now, kWarningSeconds, 4)) return;
    KVS_LOG(kWarn, "tls", "{}{} {} at {}: renew it", what, expiry.path,
            expiry.not_after > now ? "expires" : "expired", time_text(expiry.not_after));
  };
  warn("the certificate in ", certificate_expiry(context));
  warn("the certificate in ", api_expiry(context));
  warn("the CA in ", ca_expiry(context));
  warn("the CA for clients", client_ca_expiry(context));
  for (const Owned<X509_CRL>& crl : context.material()->crls) {
    const int64_t due = to_seconds(X509_CRL_get0_nextUpdate(crl.get()));
    if (due == 0 || due > now) continue;
    KVS_LOG(kWarn, "tls", "a revocation list is overdue since {} and stays in use: renew it",
            time_text(due));
  }
}

}  // namespace

struct Service::Impl {
  Impl(Policy policy, const kvs_metrics* metrics)
      : shared{std::move(policy),
               {},
               handshake_metrics(metrics, "clients"),
               handshake_metrics(metrics, "peers")},
        table(make_table(&shared)),
        reloads_ok(reload_metric(metrics, "ok")),
        reloads_failed(reload_metric(metrics, "failed")),
        cert_metrics(metrics, "node.crt"),
        api_metrics(metrics, "api.crt"),
        ca_metrics(metrics, "ca.crt"),
        client_ca_metrics(metrics, "client-ca.crt") {}

  Result<bool> load_changes(int64_t now, std::shared_ptr<const Context>* waiting);
  void set_next(std::shared_ptr<const Context> next);
  void install(std::shared_ptr<const Context> context, int64_t now);
  void reload(int64_t now, bool requested);

  Shared shared;
  const kvs_tls table;
  const plugin::Metric reloads_ok, reloads_failed;
  const ExpiryMetrics cert_metrics, api_metrics, ca_metrics, client_ca_metrics;
  ReloadCheck reload_check;
  uint64_t generation = 0;
  int64_t next_day = 0;  // the time of the next daily work
  std::string last_failure;
};

// Returns true if the files have changed and are now in use.  Sets *waiting if they have a new
// certificate, and only the reload check has refused them.
Result<bool> Service::Impl::load_changes(int64_t now, std::shared_ptr<const Context>* waiting) {
  const Result<Files> files = read_files(shared.policy.config);
  if (!files) return files.status();
  const std::shared_ptr<const Context> current = shared.registry.context();
  if (current != nullptr && current->material()->digest == files->digest()) return false;
  Result<std::shared_ptr<const Material>> material = parse_files(*files);
  if (!material) return material.status();
  Result<std::shared_ptr<const Context>> context =
      Context::make(&shared.policy, std::move(*material), generation + 1);
  if (!context) return context.status();
  if (reload_check) {
    const Status status = reload_check(shared.registry.judge_peers(**context));
    if (!status.ok()) {
      const X509* const offered = (*context)->material()->chain[0].get();
      if (X509_cmp(offered, current->material()->chain[0].get()) != 0) *waiting = *context;
      return status;
    }
  }
  for (const std::string& warning : files->warnings) KVS_LOG(kWarn, "tls", "{}", warning);
  install(std::move(*context), now);
  return true;
}

// The new generation makes the transport replace its connections.
void Service::Impl::set_next(std::shared_ptr<const Context> next) {
  const auto digest = [](const auto& of) { return of != nullptr ? of->material()->digest : ""; };
  const std::shared_ptr<const Context> current = shared.registry.context();
  if (digest(next) == digest(current->next())) return;
  Result<std::shared_ptr<const Context>> context =
      Context::make(&shared.policy, current->material(), generation + 1, std::move(next));
  if (!context) return;  // it has expired, so the peers end its connections and the check passes
  ++generation;
  shared.registry.set_context(std::move(*context));
}

void Service::Impl::install(std::shared_ptr<const Context> context, int64_t now) {
  generation = context->generation();
  next_day = now + kDaySeconds;
  cert_metrics.set(certificate_expiry(*context));
  api_metrics.set(api_expiry(*context));
  ca_metrics.set(ca_expiry(*context));
  client_ca_metrics.set(client_ca_expiry(*context));
  warn_of_expiry(*context, now);
  shared.registry.set_context(std::move(context));
}

void Service::Impl::reload(int64_t now, bool requested) {
  std::shared_ptr<const Context> waiting;
  const Result<bool> changed = load_changes(now, &waiting);
  set_next(std::move(waiting));
  const std::string previous = std::exchange(last_failure, changed.status().message());
  if (!changed) {
    reloads_failed.add(1);
    if (requested || last_failure != previous) {
      KVS_LOG(kError, "tls", "keeping the current certificates: {}", last_failure);
    }
  } else if (*changed) {
    reloads_ok.add(1);
    const std::shared_ptr<const Context> context = shared.registry.context();
    KVS_LOG(kInfo, "tls", "reloaded the certificates: not_after={} cas={} revocation_lists={}",
            time_text(context->own_verdict().not_after), context->material()->cas.size(),
            context->material()->crls.size());
  }
}

Service::Service(const TlsConfig& config, const std::string& cluster_name,
                 const std::string& node_name, const kvs_metrics* metrics)
    : refresh_interval_(config.reload_ms) {
  if (config.is_on())
    impl_ = std::make_unique<Impl>(Policy{config, cluster_name, node_name}, metrics);
}

Service::~Service() = default;

Status Service::load() {
  if (impl_ == nullptr) return Status();
  // The result 2 means that the heap works, but is not locked in memory.
  if (CRYPTO_secure_malloc_initialized() == 0 &&
      CRYPTO_secure_malloc_init(kSecureHeapBytes, kSecureBlockBytesMin) == 0) {
    return {Code::kNoMemory, "cannot allocate OpenSSL's secure heap"};
  }
  std::shared_ptr<const Context> waiting;
  return impl_->load_changes(std::time(nullptr), &waiting).status();
}

Status Service::check_own_host(const std::string& host) const {
  if (impl_ == nullptr || !impl_->shared.policy.config.verifies_hosts(/*is_outgoing=*/true))
    return Status();
  return check_dialled_host(impl_->shared.registry.context()->material()->chain[0].get(), host);
}

const kvs_tls* Service::table() const {
  return impl_ != nullptr ? &impl_->table : nullptr;
}

void Service::set_reload_check(ReloadCheck check) {
  if (impl_ != nullptr) impl_->reload_check = std::move(check);
}

void Service::set_former_members(std::function<bool(const std::string& node)> is_former_member) {
  if (impl_ != nullptr) impl_->shared.policy.is_former_member = std::move(is_former_member);
}

void Service::refresh(int64_t now, bool requested) {
  if (impl_ == nullptr) return;
  impl_->reload(now, requested);
  if (now >= impl_->next_day) {
    // A new context has new ticket keys.  A stolen key thus reveals at most one day of sessions.
    const std::shared_ptr<const Context> current = impl_->shared.registry.context();
    Result<std::shared_ptr<const Context>> fresh = Context::make(
        &impl_->shared.policy, current->material(), impl_->generation, current->next());
    impl_->install(fresh ? std::move(*fresh) : current, now);
  }
  impl_->shared.registry.end_invalid(now);
}

std::optional<Expiry> Service::expiry() const {
  const auto context = impl_ != nullptr ? impl_->shared.registry.context() : nullptr;
  if (context == nullptr) return std::nullopt;
  const Verdict& own = context->own_verdict();
  return own.ca_not_after < own.not_after ? ca_expiry(*context) : certificate_expiry(*context);
}

std::string Service::expiry_problem(int64_t now) const {
  const auto context = impl_ != nullptr ? impl_->shared.registry.context() : nullptr;
  if (context == nullptr) return "";
  for (const Expiry& next :
       {certificate_expiry(*context), api_expiry(*context), ca_expiry(*context)}) {
    if (!is_near(next, now, kDaySeconds, 10)) continue;
    return fmt::format("the certificate in {} {} at {}: renew it", next.path,
                       next.not_after > now ? "expires" : "expired", time_text(next.not_after));
  }
  return "";
}

}  // namespace kvstore::host::tls
