// Messages with `grpc-encoding: gzip`.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kvstore::grpc::h2 {

// Throws Status if the input is malformed, or as soon as the output exceeds `bytes_max`.
std::string gunzip(std::string_view compressed, uint64_t bytes_max);

}  // namespace kvstore::grpc::h2
