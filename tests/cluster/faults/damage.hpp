// Corrupts the files of a stopped node.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace kvstore::test {

enum class Damage {
  kFlip,      // one bit in the middle
  kTruncate,  // truncated to half its size
  kZero,      // the middle third is zeros
  kGarbage,   // the middle third is garbage
  kSwap,      // two intact pages are swapped (misdirected writes)
  kEmpty,     // truncated to zero bytes
  kRemove,
};
inline constexpr Damage kAllDamage[] = {Damage::kFlip,    Damage::kTruncate, Damage::kZero,
                                        Damage::kGarbage, Damage::kSwap,     Damage::kEmpty,
                                        Damage::kRemove};

std::string name_of(Damage damage);
void inflict(Damage damage, const std::filesystem::path& file);

// Returns the sorted relative paths of all non-empty files under a directory.
std::vector<std::filesystem::path> files_below(const std::filesystem::path& dir);
// Replaces `to` by a copy of `from`.
void copy_tree(const std::filesystem::path& from, const std::filesystem::path& to);

}  // namespace kvstore::test
