// Shared by the commands of `mirror`.
#pragma once

#include "json_out.hpp"
#include "mirror/site.hpp"
#include "run.hpp"

namespace kvstore::cli {

client::Result<mirror::Site> open_site(const Options& options, const MirrorSideOptions& side,
                                       Io& io);
// Connects to --from and --to.
client::Result<mirror::Sites> open_mirror_sites(const Options& options, Io& io);

// These describe home(), and the keyspaces that have been read.
std::string mirror_status_text(mirror::Site& site, bool colours);
Json mirror_status_document(mirror::Site& site);
// Prints the result of a switch or a promotion.
int print_new_primary(const Options& options, mirror::Site& site, Io& io);

int run_mirror_status(const Options& options, client::Client& client, Io& io);
int run_mirror_verify(const Options& options, client::Client& client, Io& io);
int run_mirror_promote(const Options& options, client::Client& client, Io& io);
int run_mirror_rejoin(const Options& options, client::Client& client, Io& io);

}  // namespace kvstore::cli
