// Included first in ThreadSanitizer builds.  protobuf's header would add members to map fields
// there, which the installed library does not have.
#pragma once

#include <memory>  // the standard library must still see the macro

#pragma push_macro("__SANITIZE_THREAD__")
#undef __SANITIZE_THREAD__
#include <google/protobuf/map_field.h>
#pragma pop_macro("__SANITIZE_THREAD__")
