/* kvstore/abi/transport.h - kvstore.transport/1: messages and bulk streams between the nodes of
 * a cluster.
 *
 * Messages are opaque bytes addressed to one peer and lane.  Delivery is best effort:
 * - Within a session, messages with the same sender and lane arrive in order and at most once.
 * - Messages are never corrupted.
 * - An accepted message may be lost.  The core relies only on its own acknowledgements.
 * - One lane must not block another.  The simplest design is one connection per lane.
 *
 * Bulk streams carry snapshots.  They block on both sides, on dedicated threads.  This provides
 * end-to-end back-pressure and limits memory use to a few chunks.
 *
 * The host decides which peers may connect.  Each side begins a connection with an opaque handshake
 * message, which the other host checks in on_handshake.  A transport therefore needs no notion of
 * identity.
 *
 * Every function of version 1.0 is mandatory, and every later one is optional. */
#ifndef KVS_ABI_TRANSPORT_H
#define KVS_ABI_TRANSPORT_H
#include "host.h"
KVS_BEGIN

#define KVS_TRANSPORT_ID "kvstore.transport/1"
#define KVS_TRANSPORT_MINOR 1u

typedef struct kvs_transport kvs_transport; /* one open transport */
typedef struct kvs_tx_stream kvs_tx_stream; /* an outgoing bulk stream */

enum {
  KVS_LANE_CONTROL = 0, /* votes, heartbeats, acknowledgements, read rounds: small and urgent */
  KVS_LANE_LOG = 1,     /* log entries */
  KVS_LANE_CLIENT = 2,  /* forwarded client requests */
  KVS_LANE_COUNT = 3
};

/* FROZEN.  One message to send: the parts are joined on the wire.
 * Owns: a message that is not accepted stays with the caller, unchanged.  Accepting it transfers
 * one reference.  The parts and their bytes stay valid until the transport calls release(owner).
 * It must do so exactly once, on any thread, after sending or dropping the message or when it
 * stops.  release does not block or call back.  This lets the core encode a batch once and send it
 * to every peer without copying. */
typedef struct kvs_tx_message {
  const kvs_slice* parts;
  uint32_t part_count;
  uint32_t flags; /* reserved: none are defined */
  void* owner;
  void (*release)(void* owner) KVS_NOEXCEPT; /* never NULL */
} kvs_tx_message;

/* FROZEN.  A complete received message.  Owns: the payload moves to the host. */
typedef struct kvs_rx_message {
  kvs_node_id from; /* the id set by on_handshake */
  uint32_t lane;
  uint32_t flags; /* reserved: none are defined */
  kvs_buf payload;
} kvs_rx_message;

enum {
  KVS_PEER_CONNECTED = 1,    /* all lanes are usable */
  KVS_PEER_DISCONNECTED = 2, /* in-flight messages may be lost; reconnects automatically */
  KVS_PEER_WRITABLE = 3,     /* once after send() returned BUSY, when the lane has space */
  KVS_PEER_REJECTED = 4,     /* the other side rejected the handshake; retried later */
  KVS_PEER_REJECTED_HERE = 5 /* this host's on_handshake rejected the handshake; retried later */
};
typedef struct kvs_peer_event {
  uint32_t struct_size;
  uint32_t kind; /* KVS_PEER_* */
  kvs_node_id peer;
  uint64_t session; /* increases on reconnect; the host ignores events of older sessions */
  kvs_status why;    /* for REJECTED and REJECTED_HERE: the status of on_handshake */
  uint32_t lane;     /* for WRITABLE; otherwise 0 */
  kvs_slice message; /* for REJECTED and REJECTED_HERE: the reason; borrowed */
} kvs_peer_event;

/* Describes an incoming bulk stream. */
typedef struct kvs_stream_info {
  uint32_t struct_size;
  uint32_t flags; /* reserved: none are defined */
  kvs_node_id from;
  uint64_t total_bytes; /* 0: unknown */
  kvs_slice header;     /* the opaque blob given to stream_open(), at most 4 KiB */
} kvs_stream_info;

/* FROZEN.  The host's receiver of one incoming bulk stream.
 * Threads: one plugin thread per stream; write and finish may block for a long time.
 * Owns: the host owns ctx.  Exactly one of finish and abort is called, which invalidates it. */
typedef struct kvs_rx_stream {
  void* ctx;
  /* A status other than OK ends the stream: abort() follows and the sender gets that status. */
  kvs_status (*write)(void* ctx, const kvs_slice* chunk) KVS_NOEXCEPT;
  /* The sender called stream_finish(); the status goes back to it. */
  kvs_status (*finish)(void* ctx) KVS_NOEXCEPT;
  /* The stream failed, the sender aborted it, or the transport is stopping. */
  void (*abort)(void* ctx, kvs_status why) KVS_NOEXCEPT;
} kvs_rx_stream;

/* A received handshake, passed to on_handshake. */
typedef struct kvs_handshake {
  uint32_t struct_size;
  uint32_t incoming;        /* 1: the other side dialled, 0: this one did */
  kvs_node_id dialed;       /* the peer that this side dialled; 0 when incoming */
  kvs_slice remote;         /* the other side's handshake, at most 4 KiB */
  kvs_slice remote_address; /* only for messages; the host decides nothing by it */
  kvs_slice principal; /* the other side's identity as kvs_tls reported it; empty without TLS */
} kvs_handshake;

/* The host's callbacks.
 * Threads: [plugin-threads], concurrent with each other, only between start() and the return of
 * stop().  All but the functions of an rx_stream return promptly.  Only process_messages calls back
 * into the transport. */
typedef struct kvs_transport_events {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;

  /* Delivers n (> 0) messages in the order received.  Batching them saves wake-ups.
   * Owns: the array is borrowed; the host takes ownership of the payloads. */
  void (*on_messages)(void* ctx, const kvs_rx_message* m, uint32_t n) KVS_NOEXCEPT;

  /* Reports a peer event.  May be called for a peer until peer_remove() returns. */
  void (*on_peer)(void* ctx, const kvs_peer_event* e) KVS_NOEXCEPT;

  /* Checks the handshake of a new connection, before anything else is delivered from it.
   * For an incoming connection, the host sets *peer to the id to report its messages under.  For an
   * outgoing one, *peer equals `dialed` and is not changed.
   * A status other than OK closes the connection.  The message in `err` is sent to the other side,
   * and the host that dialled receives it in a REJECTED or REJECTED_HERE event.
   * If the host knows only an address, it dials a provisional id (top bit set) to exchange
   * handshakes, then replaces that peer with the real id. */
  kvs_status (*on_handshake)(void* ctx, const kvs_handshake* h, kvs_node_id* peer,
                             kvs_error* err) KVS_NOEXCEPT;

  /* Accepts an incoming stream by filling *out, or refuses it with a status that goes to the
   * sender. */
  kvs_status (*on_stream)(void* ctx, const kvs_stream_info* info, kvs_rx_stream* out) KVS_NOEXCEPT;

  /* Since 1.8.  Like on_messages, but the calling thread may briefly act as [raft-thread], which
   * saves a wake-up.  The host may then call send(), peer_set(), peer_remove() and set_handshake(),
   * for any peer and even during stop().  None of them may wait for this thread.
   * Threads: one with a stack of the default size that holds no lock. */
  void (*process_messages)(void* ctx, const kvs_rx_message* m, uint32_t n) KVS_NOEXCEPT;
} kvs_transport_events;
#define KVS_TRANSPORT_EVENTS_SIZE_1_0 48u

/* The callee copies what it keeps, except for the events. */
typedef struct kvs_transport_options {
  uint32_t struct_size;
  uint32_t flags;           /* reserved: none are defined */
  kvs_slice handshake;      /* this node's handshake; opaque, at most 4 KiB */
  kvs_slice listen_address; /* "host:port"; port 0: any free port */
  kvs_slice config_json;    /* the plugin's "options", as in storage.h */
  /* Limit of unsent bytes per peer and lane; BUSY beyond it.  An empty queue accepts a larger
   * message, which could otherwise never be sent. */
  uint64_t lane_queue_bytes_max;
  /* Sending a larger message is INVALID; receiving one closes the connection. */
  uint64_t message_bytes_max;
  const kvs_transport_events* events; /* valid until close() returns */
} kvs_transport_options;

typedef struct kvs_peer {
  uint32_t struct_size;
  uint32_t flags; /* reserved: none are defined */
  kvs_node_id id;
  kvs_slice address; /* opaque to the core, e.g. "10.0.0.7:7000" or a DNS name */
} kvs_peer;

typedef struct kvs_transport_api {
  uint32_t struct_size;
  uint32_t reserved;

  /* Checks the options; neither listens nor dials.
   * Threads: [main].  Owns: the host owns *out until close(); untouched on failure.
   * Errors: INVALID for an option or address (the message names it). */
  kvs_status (*open)(const kvs_host* host, const kvs_transport_options* opt, kvs_transport** out,
                     kvs_error* err) KVS_NOEXCEPT;

  /* Listens, and dials the peers set so far.  After a failure, only close() is called.
   * Threads: [main], once.
   * Errors: IO when the address cannot be bound (the message names it); INVALID for one that
   * cannot be resolved. */
  kvs_status (*start)(kvs_transport* t, kvs_error* err) KVS_NOEXCEPT;

  /* Closes connections, aborts incoming streams, fails outgoing streams with CLOSED, releases
   * queued messages and joins all threads.  No events are delivered after it returns.
   * Threads: [main], once after a successful start(); concurrent with [any-thread] calls, which
   * get CLOSED. */
  void (*stop)(kvs_transport* t) KVS_NOEXCEPT;

  /* Frees the transport.  Threads: [main], after stop() if it was started; no stream is left. */
  void (*close)(kvs_transport* t) KVS_NOEXCEPT;

  /* Returns the extension table with exactly this id, or NULL.  Threads: [any-thread]. */
  const void* (*get_extension)(kvs_transport* t, const char* id) KVS_NOEXCEPT;

  /* Replaces this node's handshake for new connections.  Existing connections stay open.
   * Threads: [any-thread]. */
  kvs_status (*set_handshake)(kvs_transport* t, const kvs_slice* handshake) KVS_NOEXCEPT;

  /* Calls `sink` once with the bound address, after start().  Threads: [any-thread]. */
  kvs_status (*bound_address)(kvs_transport* t, kvs_slice_sink sink, void* ctx) KVS_NOEXCEPT;

  /* Delivers statistics per peer and lane as a JSON object with plugin-defined keys.
   * Threads: [any-thread]. */
  kvs_status (*stats)(kvs_transport* t, kvs_slice_sink json, void* ctx) KVS_NOEXCEPT;

  /* Adds a peer, or changes its address and reconnects.  Does nothing if the address is unchanged.
   * Called when the membership changes.
   * Threads: [any-thread].  Errors: INVALID for an address. */
  kvs_status (*peer_set)(kvs_transport* t, const kvs_peer* p, kvs_error* err) KVS_NOEXCEPT;

  /* Removes a peer, releases its queued messages and closes its connections.  An unknown id is not
   * an error.
   * Threads: [any-thread]. */
  kvs_status (*peer_remove)(kvs_transport* t, kvs_node_id id, kvs_error* err) KVS_NOEXCEPT;

  /* Queues messages for one peer and lane.  Sets *accepted to the number of leading messages that
   * were accepted.  Returns OK if all were, and the reason otherwise.  Never blocks and delivers no
   * events.  It may send and release accepted messages before it returns.
   * Called for everything the core sends.
   * Threads: [raft-thread], also [any-thread]; concurrent calls for one lane are ordered by the
   * plugin.
   * Owns: see kvs_tx_message.
   * Errors: BUSY when the lane's queue is full (one WRITABLE follows); UNREACHABLE when the peer is
   * unknown or not connected (nothing is accepted); INVALID for a message above the limit; CLOSED
   * after stop(). */
  kvs_status (*send)(kvs_transport* t, kvs_node_id to, uint32_t lane, const kvs_tx_message* m,
                     uint32_t n, uint32_t* accepted, kvs_error* err) KVS_NOEXCEPT;

  /* ---- outgoing bulk streams: one thread each; calls block for up to roughly timeout_ms ---- */

  /* Opens a stream, which the peer's host accepts or refuses in on_stream.
   * Called to send a snapshot.
   * Threads: [snapshot-thread].
   * Owns: the host owns *out until stream_finish() or stream_abort().
   * Errors: UNREACHABLE, TIMEOUT, CLOSED, or the other host's refusal. */
  kvs_status (*stream_open)(kvs_transport* t, kvs_node_id to, const kvs_slice* header,
                            uint64_t total_bytes, uint32_t timeout_ms, kvs_tx_stream** out,
                            kvs_error* err) KVS_NOEXCEPT;

  /* Sends one chunk, at most 1 MiB + 64 KiB.  After a failure, only stream_abort() is called. */
  kvs_status (*stream_write)(kvs_tx_stream* st, const kvs_slice* chunk, uint32_t timeout_ms,
                             kvs_error* err) KVS_NOEXCEPT;

  /* Ends the stream; OK only after the other host's finish() returned OK.  After any other status,
   * even a transient one, the other host may still have received the whole stream.
   * Owns: frees `st` in every case. */
  kvs_status (*stream_finish)(kvs_tx_stream* st, uint32_t timeout_ms, kvs_error* err) KVS_NOEXCEPT;

  /* Aborts the stream; the other host's abort() is called.  Owns: frees `st`. */
  void (*stream_abort)(kvs_tx_stream* st) KVS_NOEXCEPT;
} kvs_transport_api;
#define KVS_TRANSPORT_API_SIZE_1_0 128u

KVS_END
#endif
