// The program: selects cases, runs each in a process of its own, and reports.
#pragma once

#include "kit/kit.hpp"

namespace kvstore::check {

// Runs the cases of `suite` as the command line says.  Returns the exit status.
int run(int argc, char** argv, const Suite& suite);

}  // namespace kvstore::check
