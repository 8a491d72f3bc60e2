// The cases that apply to every kind of plugin.
#pragma once

#include "kit/kit.hpp"

namespace kvstore::check {

// Adds them for one kind, whose instances `use_once` opens.
void add_abi_cases(Suite& suite, uint32_t kind, UseOnce use_once);

}  // namespace kvstore::check
