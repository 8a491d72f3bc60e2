#include "host/tls/table.hpp"

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include <openssl/pem.h>

struct kvs_tls_session : kvstore::host::tls::Session {
  using Session::Session;
};

namespace kvstore::host::tls {
namespace {

uint32_t tls_mode(void* ctx, uint32_t role) noexcept {
  return static_cast<Shared*>(ctx)->policy.config.mode(role);
}

Shared& shared_for(void* ctx, uint32_t role) {
  sdk::require(tls_mode(ctx, role) != KVS_TLS_OFF, "TLS is off for this role");
  return *static_cast<Shared*>(ctx);
}

kvs_status deliver(std::string_view text, kvs_slice_sink sink, void* sctx) {
  const kvs_slice slice = sdk::slice(text);
  return sink(sctx, &slice);
}

kvs_status tls_open(void* ctx, uint32_t role, int32_t fd, const char* server_name,
                    const kvs_slice* protocols, uint32_t protocol_count, kvs_tls_session** out,
                    kvs_error* err) noexcept {
  return sdk::guard(err, [&] {
    Shared& shared = shared_for(ctx, role);
    const bool is_peer = role == KVS_TLS_PEERS;
    sdk::require(is_peer || server_name == nullptr, "a client cannot be dialled");
    std::string list;
    for (const kvs_slice& name : std::span(protocols, protocol_count)) {
      sdk::require(name.len >= 1 && name.len <= 255, "a protocol name must have 1 to 255 bytes");
      list.append(1, static_cast<char>(name.len)).append(sdk::view(name));
    }
    const Side peer = server_name != nullptr ? Side::kDialledPeer : Side::kAcceptedPeer;
    *out = new kvs_tls_session(&shared.registry,
                               is_peer ? &shared.peer_handshakes : &shared.client_handshakes,
                               is_peer ? peer : Side::kClient, fd, server_name, std::move(list));
  });
}

kvs_status tls_handshake(kvs_tls_session* s, kvs_tls_progress* out, kvs_error* err) noexcept {
  *out = {};
  return sdk::guard(err, [&] { return s->handshake(out, err); });
}

kvs_status tls_read(kvs_tls_session* s, uint8_t* buffer, size_t room, kvs_tls_progress* out,
                    kvs_error* err) noexcept {
  *out = {};
  return sdk::guard(err, [&] {
    sdk::require(room > 0, "read needs room for at least one byte");
    return s->read({buffer, room}, out, err);
  });
}

kvs_status tls_write(kvs_tls_session* s, const kvs_slice* parts, uint32_t n, kvs_tls_progress* out,
                     kvs_error* err) noexcept {
  *out = {};
  return sdk::guard(err, [&] { return s->write({parts, n}, out, err); });
}

kvs_status tls_protocol(kvs_tls_session* s, kvs_slice_sink sink, void* sctx) noexcept {
  return s->is_established() ? deliver(s->protocol(), sink, sctx) : KVS_E_INVALID;
}

kvs_status tls_principal(kvs_tls_session* s, kvs_slice_sink sink, void* sctx) noexcept {
  return s->is_established() ? deliver(s->principal(), sink, sctx) : KVS_E_INVALID;
}

kvs_status tls_material(void* ctx, uint32_t role, kvs_tls_material_sink sink, void* sctx,
                        kvs_error* err) noexcept {
  return sdk::guard(err, [&] {
    const Registry& registry = shared_for(ctx, role).registry;
    // A plugin that sees the new generation can no longer reach a client that it revokes.
    const uint64_t generation = registry.enforced_generation();
    const std::shared_ptr<const Context> context = registry.context();
    const Material& m = *context->material();
    const std::string chain = to_pem(m.pair_of(role).chain), cas = to_pem(m.cas_of(role));
    const Owned<BIO> key = own(BIO_new(BIO_s_secmem()));
    if (PEM_write_bio_PrivateKey(key.get(), m.pair_of(role).key.get(), nullptr, nullptr, 0, nullptr,
                                 nullptr) != 1) {
      throw sdk::Error(KVS_E_INTERNAL, "cannot encode the private key: " + take_error());
    }
    const kvs_tls_material material{.struct_size = sizeof material,
                                    .flags = context->flags(role),
                                    .generation = generation,
                                    .chain = sdk::slice(chain),
                                    .key = sdk::slice(contents(key.get())),
                                    .ca = sdk::slice(cas)};
    return sink(sctx, &material);
  });
}

kvs_status tls_identify(void* ctx, uint32_t role, const kvs_slice* certificate, kvs_slice_sink sink,
                        void* sctx, kvs_error* err) noexcept {
  return sdk::guard(err, [&] {
    const std::shared_ptr<const Context> context = shared_for(ctx, role).registry.context();
    const Certificates parsed = from_der(sdk::view(*certificate));
    sdk::require(parsed.size() == 1, "expected one certificate in the DER format");
    const Verdict verdict = context->identify(role, parsed[0].get());
    if (!verdict.ok()) throw sdk::Error(KVS_E_UNAUTHENTICATED, verdict.problem);
    return deliver(verdict.principal, sink, sctx);
  });
}

}  // namespace

kvs_tls make_table(Shared* shared) {
  kvs_tls table{};
  table.struct_size = sizeof table;
  table.ctx = shared;
  table.mode = tls_mode;
  table.open = tls_open;
  table.close = [](kvs_tls_session* s) noexcept { delete s; };
  table.handshake = tls_handshake;
  table.read = tls_read;
  table.write = tls_write;
  table.pending = [](kvs_tls_session* s) noexcept -> uint64_t { return s->has_pending_input(); };
  table.protocol = tls_protocol;
  table.principal = tls_principal;
  table.material = tls_material;
  table.identify = tls_identify;
  table.shutdown = [](kvs_tls_session* s) noexcept { s->shutdown(); };
  return table;
}

}  // namespace kvstore::host::tls
