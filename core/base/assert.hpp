// Assertions that are enabled in every build.  They catch bugs in this program.  Input from the
// network or a disk is validated with Status instead.
#pragma once

namespace kvstore {

// Prints the expression with its location and the calling thread's AssertContext, then aborts.
[[noreturn]] void assert_failed(const char* expression, const char* file, int line);

// Per-thread context for failure reports, such as the node, term and index that the Raft core sets
// at the start of each step.  `print` writes into the buffer and must not allocate.
struct AssertContext {
  void (*print)(const void* object, char* buffer, unsigned long bytes) = nullptr;
  const void* object = nullptr;
};
// Sets the calling thread's context and returns the previous one.
AssertContext set_assert_context(AssertContext context);

}  // namespace kvstore

#define KVS_ASSERT(cond) \
  (__builtin_expect(!(cond), 0) ? ::kvstore::assert_failed(#cond, __FILE__, __LINE__) : (void)0)

// Expensive checks: in debug builds and in the simulator only.
#if defined(KVS_EXPENSIVE_CHECKS)
#define KVS_DASSERT(cond) KVS_ASSERT(cond)
#else
#define KVS_DASSERT(cond) (static_cast<void>(sizeof(!(cond))))
#endif
