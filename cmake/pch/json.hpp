// Precompiled header for targets that use JSON.
#pragma once
#include <nlohmann/json.hpp>

#include "std.hpp"
