// The wire protocol between two nodes. Each connection is one-way: the connecting side makes the
// calls. The accepting side responds only to `hello` and the stream calls. See README.md.
namespace cpp kvstore.transport_thrift.wire

struct Handshake {
  1: i32 protocol  // version of this file's protocol: kProtocolVersion
  2: i32 kind      // a lane (0 control, 1 log, 2 client), or 255 for one bulk stream
  3: binary handshake  // the host's opaque handshake data, at most 4 KiB
  4: optional bool after_tls  // the connection is plain because a TLS handshake has just failed
  5: optional bool reloaded   // the connecting node has new certificates since it last connected
}

struct Answer {
  1: i32 status      // kvs_status: 0 or a negative number
  2: string message  // the reason, if status is not 0
  3: binary handshake    // in response to `hello`: the accepting host's handshake data
}

service PeerLink {
  // The handshake, and the first call on every connection. On failure, the accepting side closes.
  Answer hello(1: Handshake handshake)
  // The connecting host rejected the handshake response, and closes the connection.
  oneway void refuse(1: i32 status, 2: string message)

  // Lanes only. `batch` is a sequence of (u32 little endian length, bytes), at least one.
  oneway void deliver(1: binary batch)

  // Streams only: one stream per connection, in this order.
  Answer streamOpen(1: binary header, 2: i64 totalBytes)
  Answer streamChunk(1: binary data)
  Answer streamFinish()
  oneway void streamAbort()
}
