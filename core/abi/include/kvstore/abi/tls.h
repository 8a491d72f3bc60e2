/* kvstore/abi/tls.h - kvstore.host.tls/1: TLS as a service of the host.
 *
 * The host owns certificates, keys and policy, so all API and transport plugins share them.  A
 * plugin owns the socket and moves bytes through a session.  A plugin whose library has its own TLS
 * uses material() and identify() instead.
 *
 * kvs_host.get_extension(KVS_TLS_ID) returns the table.  It returns NULL if the host has no TLS,
 * which means KVS_TLS_OFF for both roles.  An API or transport plugin must ask for the table in its
 * open(), through the kvs_host of that call.  If it does not and its role's mode is
 * KVS_TLS_REQUIRED, the host refuses to start it.
 *
 * Close the session before the socket.  When the other side's certificate stops being valid, the
 * host calls shutdown(2) on the descriptor of the session, from its own thread.  All further calls
 * of the session then fail.
 *
 * A session reads ahead.  Wait for the socket only after a call has returned the event in `want`.
 * This rule is sufficient for edge-triggered epoll.  No function raises SIGPIPE.
 *
 * Threads: [any-thread].  Only one thread at a time may use a session.  No function blocks. */
#ifndef KVS_ABI_TLS_H
#define KVS_ABI_TLS_H
#include "base.h"
KVS_BEGIN

#define KVS_TLS_ID "kvstore.host.tls/1"

typedef struct kvs_tls_session kvs_tls_session; /* one connection; defined by the host */

/* Roles: the other side of a connection. */
enum { KVS_TLS_CLIENTS = 1, KVS_TLS_PEERS = 2 };

/* Modes. */
enum {
  KVS_TLS_OFF = 0,
  /* Accept TLS and plain connections; the first byte of TLS is 0x16.  Dial with TLS first. */
  KVS_TLS_OPTIONAL = 1,
  KVS_TLS_REQUIRED = 2
};

/* The event on the socket to wait for before the call is repeated. */
enum { KVS_TLS_WANT_NOTHING = 0, KVS_TLS_WANT_READ = 1, KVS_TLS_WANT_WRITE = 2 };

/* FROZEN.  The outcome of one step of a session.  Both members can be nonzero. */
typedef struct kvs_tls_progress {
  uint64_t bytes; /* plain bytes that were read or written; 0 for a handshake */
  uint32_t want;  /* KVS_TLS_WANT_* */
  uint32_t reserved;
} kvs_tls_progress;

/* Flags of kvs_tls_material: the policy for the role. */
enum {
  KVS_TLS_ASK_CERTIFICATE = 1,     /* ask the other side for a certificate */
  KVS_TLS_REQUIRE_CERTIFICATE = 2, /* refuse a connection without one */
  KVS_TLS_REQUIRE_1_3 = 4          /* the minimum version is TLS 1.3 instead of 1.2 */
};

/* The certificates of one role, as PEM. */
typedef struct kvs_tls_material {
  uint32_t struct_size;
  uint32_t flags;
  uint64_t generation; /* increases whenever the host reloads the files */
  kvs_slice chain;     /* this node's certificate, followed by its issuers */
  kvs_slice key;       /* this node's private key */
  kvs_slice ca;        /* the authorities that may sign the other side's certificate */
} kvs_tls_material;
/* See kvs_slice_sink for the rules. */
typedef kvs_status (*kvs_tls_material_sink)(void* ctx, const kvs_tls_material* m) KVS_NOEXCEPT;

/* Owns: the host; valid as long as the kvs_host. */
typedef struct kvs_tls {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;

  /* Returns the mode of a role.  It does not change while the process runs. */
  uint32_t (*mode)(void* ctx, uint32_t role) KVS_NOEXCEPT;

  /* Starts a session on a connected, non-blocking socket.  `server_name` is the host that was
   * dialled, or NULL for an accepted connection.  `protocols` is the list for ALPN, best first.
   * A peer must have a node certificate, but its host name is not verified.  The engine compares
   * principal() with the node's name.
   * Owns: the plugin owns *out until close(), and keeps owning `fd`.
   * Errors: INVALID if the role's mode is KVS_TLS_OFF, or for a server_name with KVS_TLS_CLIENTS.
   */
  kvs_status (*open)(void* ctx, uint32_t role, int32_t fd, const char* server_name,
                     const kvs_slice* protocols, uint32_t protocol_count, kvs_tls_session** out,
                     kvs_error* err) KVS_NOEXCEPT;

  /* Frees the session and leaves the socket open.  Includes shutdown(). */
  void (*close)(kvs_tls_session* s) KVS_NOEXCEPT;

  /* Advances the handshake.  It is complete when out->want is KVS_TLS_WANT_NOTHING.
   * Errors: UNAUTHENTICATED if a certificate is refused; UNREACHABLE if the connection fails. After
   * an error of this function, read() or write(), they all return that error.  The side that
   * dialled learns only from read() that its own certificate was refused. */
  kvs_status (*handshake)(kvs_tls_session* s, kvs_tls_progress* out, kvs_error* err) KVS_NOEXCEPT;

  /* Decrypts at most `room` (> 0) bytes into `buffer`.
   * out->want is never KVS_TLS_WANT_WRITE.  KVS_TLS_WANT_READ with out->bytes > 0 is like a short
   * recv(2): no more data has arrived, but the end of the input may have.
   * Errors: END when the other side has stopped sending, with or without close_notify; write() is
   * still possible.  Otherwise as for handshake(). */
  kvs_status (*read)(kvs_tls_session* s, uint8_t* buffer, size_t room, kvs_tls_progress* out,
                     kvs_error* err) KVS_NOEXCEPT;

  /* Encrypts and sends a prefix of the joined parts.  out->bytes counts only bytes that the socket
   * has accepted.  The next call must begin with the bytes that were not taken, because some may be
   * encrypted already; their address and their division into parts may change.
   * out->want is never KVS_TLS_WANT_READ.  Errors: as for handshake(). */
  kvs_status (*write)(kvs_tls_session* s, const kvs_slice* parts, uint32_t n, kvs_tls_progress* out,
                      kvs_error* err) KVS_NOEXCEPT;

  /* Returns nonzero if the session has buffered input that read() has not examined.  Such input
   * does not make the socket readable. */
  uint64_t (*pending)(kvs_tls_session* s) KVS_NOEXCEPT;

  /* After the handshake, calls `sink` once with the protocol that ALPN selected; empty: none. */
  kvs_status (*protocol)(kvs_tls_session* s, kvs_slice_sink sink, void* sctx) KVS_NOEXCEPT;

  /* After the handshake, calls `sink` once with the identity of the other side.  Pass it on
   * unchanged in kvs_call.principal or kvs_handshake.principal.
   * KVS_TLS_CLIENTS: "user:NAME", or empty without a user certificate.
   * KVS_TLS_PEERS: "node:NAME", or "node:*" if the certificate does not name the node. */
  kvs_status (*principal)(kvs_tls_session* s, kvs_slice_sink sink, void* sctx) KVS_NOEXCEPT;

  /* Calls `sink` once with the role's current certificates.
   * Errors: INVALID if the role's mode is KVS_TLS_OFF. */
  kvs_status (*material)(void* ctx, uint32_t role, kvs_tls_material_sink sink, void* sctx,
                         kvs_error* err) KVS_NOEXCEPT;

  /* Calls `sink` once with the identity in a DER certificate, like principal().  The plugin's
   * library must have verified the certificate against kvs_tls_material.ca.
   * Errors: INVALID if it is malformed; UNAUTHENTICATED if it is not acceptable for the role. */
  kvs_status (*identify)(void* ctx, uint32_t role, const kvs_slice* certificate,
                         kvs_slice_sink sink, void* sctx, kvs_error* err) KVS_NOEXCEPT;

  /* Sends close_notify if the socket has room.  read() is still possible, but write() is not. */
  void (*shutdown)(kvs_tls_session* s) KVS_NOEXCEPT;
} kvs_tls;
#define KVS_TLS_SIZE_1_0 112u

KVS_END
#endif
