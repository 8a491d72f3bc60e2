// The parts of the command line's syntax that CLI11 cannot express.
#pragma once

#include <string>
#include <vector>

#include <CLI/CLI.hpp>

namespace kvstore::cli {

// Rewrites `arguments`, which exclude the program's name, before `app` parses them:
// * "help member add" and "member help add" print the help of that command.
// * etcdctl's "get KEY --prefix" becomes "get --prefix KEY".
// * The COMMAND in "watch KEY -- COMMAND" is removed and returned.  CLI11 would take its first word
//   for an omitted argument, and would split a word such as "[a,b]".
std::vector<std::string> prepare_arguments(const CLI::App& app,
                                           std::vector<std::string>* arguments);

}  // namespace kvstore::cli
