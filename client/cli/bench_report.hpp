// Formats load test results as a table or as JSON.
#pragma once

#include <ostream>

#include "bench/results.hpp"
#include "json_out.hpp"

namespace kvstore::cli {

// Prints one row per operation in the mix, a total row, and errors by kind.  Latencies are in
// milliseconds.
void print_bench_table(const bench::Config& config, const bench::Results& results,
                       std::ostream& out, bool colours);

// Latencies are in microseconds.  Rates are in responses per second.
Json bench_document(const bench::Config& config, const bench::Results& results);

}  // namespace kvstore::cli
