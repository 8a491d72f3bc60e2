/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_TRANSPORT_H
#define KVS_ABI_TRANSPORT_H
#include "host.h"
KVS_BEGIN

#define KVS_TRANSPORT_ID "kvstore.transport/1"
#define KVS_TRANSPORT_MINOR 0u

typedef struct kvs_transport kvs_transport;
typedef struct kvs_tx_stream kvs_tx_stream;

enum { KVS_LANE_CONTROL = 0, KVS_LANE_LOG = 1, KVS_LANE_CLIENT = 2, KVS_LANE_COUNT = 3 };

typedef struct kvs_tx_message {
  const kvs_slice* parts;
  uint32_t part_count;
  uint32_t flags;
  void* owner;
  void (*release)(void* owner) KVS_NOEXCEPT;
} kvs_tx_message;

typedef struct kvs_rx_message {
  kvs_node_id from;
  uint32_t lane;
  uint32_t flags;
  kvs_buf payload;
} kvs_rx_message;

enum {
  KVS_PEER_CONNECTED = 1,
  KVS_PEER_DISCONNECTED = 2,
  KVS_PEER_WRITABLE = 3,
  KVS_PEER_REJECTED = 4,
  KVS_PEER_REJECTED_HERE = 5
};
typedef struct kvs_peer_event {
  uint32_t struct_size;
  uint32_t kind;
  kvs_node_id peer;
  uint64_t session;
  kvs_status why;
  uint32_t lane;
  kvs_slice message;
} kvs_peer_event;

typedef struct kvs_stream_info {
  uint32_t struct_size;
  uint32_t flags;
  kvs_node_id from;
  uint64_t total_bytes;
  kvs_slice header;
} kvs_stream_info;

typedef struct kvs_rx_stream {
  void* ctx;
  kvs_status (*write)(void* ctx, const kvs_slice* chunk) KVS_NOEXCEPT;
  kvs_status (*finish)(void* ctx) KVS_NOEXCEPT;
  void (*abort)(void* ctx, kvs_status why) KVS_NOEXCEPT;
} kvs_rx_stream;

typedef struct kvs_handshake {
  uint32_t struct_size;
  uint32_t incoming;
  kvs_node_id dialed;
  kvs_slice remote;
  kvs_slice remote_address;
  kvs_slice principal;
} kvs_handshake;

typedef struct kvs_transport_events {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;
  void (*on_messages)(void* ctx, const kvs_rx_message* m, uint32_t n) KVS_NOEXCEPT;
  void (*on_peer)(void* ctx, const kvs_peer_event* e) KVS_NOEXCEPT;
  kvs_status (*on_handshake)(void* ctx, const kvs_handshake* h, kvs_node_id* peer,
                             kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*on_stream)(void* ctx, const kvs_stream_info* info, kvs_rx_stream* out) KVS_NOEXCEPT;
} kvs_transport_events;
#define KVS_TRANSPORT_EVENTS_SIZE_1_0 48u

typedef struct kvs_transport_options {
  uint32_t struct_size;
  uint32_t flags;
  kvs_slice handshake;
  kvs_slice listen_address;
  kvs_slice config_json;
  uint64_t lane_queue_bytes_max;
  uint64_t message_bytes_max;
  const kvs_transport_events* events;
} kvs_transport_options;

typedef struct kvs_peer {
  uint32_t struct_size;
  uint32_t flags;
  kvs_node_id id;
  kvs_slice address;
} kvs_peer;

typedef struct kvs_transport_api {
  uint32_t struct_size;
  uint32_t reserved;
  kvs_status (*open)(const kvs_host* host, const kvs_transport_options* opt, kvs_transport** out,
                     kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*start)(kvs_transport* t, kvs_error* err) KVS_NOEXCEPT;
  void (*stop)(kvs_transport* t) KVS_NOEXCEPT;
  void (*close)(kvs_transport* t) KVS_NOEXCEPT;
  const void* (*get_extension)(kvs_transport* t, const char* id)KVS_NOEXCEPT;
  kvs_status (*set_handshake)(kvs_transport* t, const kvs_slice* handshake) KVS_NOEXCEPT;
  kvs_status (*bound_address)(kvs_transport* t, kvs_slice_sink sink, void* ctx) KVS_NOEXCEPT;
  kvs_status (*stats)(kvs_transport* t, kvs_slice_sink json, void* ctx) KVS_NOEXCEPT;
  kvs_status (*peer_set)(kvs_transport* t, const kvs_peer* p, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*peer_remove)(kvs_transport* t, kvs_node_id id, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*send)(kvs_transport* t, kvs_node_id to, uint32_t lane, const kvs_tx_message* m,
                     uint32_t n, uint32_t* accepted, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*stream_open)(kvs_transport* t, kvs_node_id to, const kvs_slice* header,
                            uint64_t total_bytes, uint32_t timeout_ms, kvs_tx_stream** out,
                            kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*stream_write)(kvs_tx_stream* st, const kvs_slice* chunk, uint32_t timeout_ms,
                             kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*stream_finish)(kvs_tx_stream* st, uint32_t timeout_ms, kvs_error* err) KVS_NOEXCEPT;
  void (*stream_abort)(kvs_tx_stream* st) KVS_NOEXCEPT;
} kvs_transport_api;
#define KVS_TRANSPORT_API_SIZE_1_0 128u

KVS_END
#endif
