// Shared by the commands of `mirror`.
#pragma once

#include "mirror/side.hpp"
#include "run.hpp"

namespace kvstore::cli {

struct MirrorSides {
  mirror::Side from, to;
};

client::Result<mirror::Side> open_side(const Options& options, const MirrorSideOptions& side,
                                       Io& io);
// Connects to --from and --to.
client::Result<MirrorSides> open_mirror_sides(const Options& options, Io& io);

int run_mirror_rejoin(const Options& options, client::Client& client, Io& io);

}  // namespace kvstore::cli
