// Limits and volumes that differ under a sanitizer.  tests/README.md lists their uses.
#pragma once

namespace kvstore::test {

// A sanitizer makes programs several times slower and larger.  Time and memory limits are
// multiplied by kSanitizerOverhead.  The rounds of long tests are divided by kRoundsDivisor.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
inline constexpr int kSanitizerOverhead = 6;
inline constexpr int kRoundsDivisor = 10;
#else
inline constexpr int kSanitizerOverhead = 1;
inline constexpr int kRoundsDivisor = 1;
#endif

}  // namespace kvstore::test
