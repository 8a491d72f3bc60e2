// snapshot status and snapshot restore for the files of etcd.
#pragma once

#include <string>

#include "options.hpp"
#include "run.hpp"
#include "seal/cipher.hpp"

namespace kvstore::cli {

// `source` is a result of etcd::find_file().  Both return the exit code.
int show_etcd_file(const Options& options, const std::string& source, Io& io);
// Requires check_data_dir().  `key` encrypts the converted file, and may be null.
int restore_etcd_file(const Options& options, const std::string& source, const seal::KeyPtr& key,
                      Io& io);

}  // namespace kvstore::cli
