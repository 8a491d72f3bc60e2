// The cases of kvstore.transport/1.
#pragma once

#include "kit/kit.hpp"

namespace kvstore::check {

void add_transport_cases(Suite& suite);
kvs_status use_transport_once(Context& context, const Trial& trial);

namespace transport {

void add_lifecycle_cases(Suite& suite);
void add_handshake_cases(Suite& suite);
void add_message_cases(Suite& suite);
void add_pressure_cases(Suite& suite);
void add_session_cases(Suite& suite);
void add_stream_cases(Suite& suite);
void add_speed_cases(Suite& suite);

}  // namespace transport
}  // namespace kvstore::check
