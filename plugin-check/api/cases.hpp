// The cases of kvstore.api/1.
#pragma once

#include "kit/kit.hpp"

namespace kvstore::check {

void add_api_cases(Suite& suite);
kvs_status use_api_once(Context& context, const Trial& trial);

namespace api {

void add_lifecycle_cases(Suite& suite);
void add_request_cases(Suite& suite);
void add_failure_cases(Suite& suite);
void add_watch_cases(Suite& suite);

}  // namespace api
}  // namespace kvstore::check
