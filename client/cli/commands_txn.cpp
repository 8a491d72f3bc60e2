// The txn command.
#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/json_input.hpp>

#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "value_io.hpp"

namespace kvstore::cli {
namespace {

// Larger than the servers' default limit for a transaction body.
constexpr uint64_t kDocumentBytesMax = uint64_t{8} << 20;

constexpr const char* kTxnFormat =
    R"(If all compares hold, "then" runs, and otherwise "else".  One of the two is enough.

{"compares": [{"key": "owner", "target": "exists", "value": false},
              {"key": "port", "target": "value", "text": "8080"},
              {"key": "host", "target": "mod_revision", "op": "<", "value": 42}],
 "then": [{"op": "put", "key": "owner", "text": "me", "ttl": "30s"}],
 "else": [{"op": "get", "key": "owner"}]}

In a compare, "target" is value, mod_revision, create_revision, version, lease or exists, and
"op" is = (default), !=, < or >.  In an operation, "op" is put, get, delete or range.
A key's value is "text", or "value" in base64.  Compares, delete and range also take "prefix".

)";

Result<std::string> read_document(const Options& options, Io& io) {
  const auto input = ValueInput::open(options.file, io.in);
  if (!input) return input.status();
  const client::ValueSource& source = input->source();
  if (source.bytes > kDocumentBytesMax)
    return invalid(options.file + ": larger than " + std::to_string(kDocumentBytesMax) + " bytes");
  std::string text(source.bytes, '\0');
  for (uint64_t offset = 0; offset < source.bytes;) {
    const size_t got = source.read(offset, text.data() + offset, text.size() - offset);
    if (got == 0) return Status(Code::kIo, options.file + ": cannot be read");
    offset += got;
  }
  return text;
}

// Describes the result of one operation.
std::string outcome_of(const client::OperationResult& result, const std::string& op) {
  if (result.mod_revision != 0) return "revision " + std::to_string(result.mod_revision);
  if (op == "get" && result.count == 0) return "no such key";
  return count_text(result.count, "key") + (result.more ? ", and there are more" : "") +
         (result.omitted ? ", not kept" : "");
}

void print_table(const client::TxnResult& txn, Io& io) {
  const Json document = sdk::parse_json<Json>(txn.json);
  io.out << (txn.succeeded ? "OK" : "a comparison failed: the else branch ran") << ", revision "
         << txn.revision << '\n';
  if (txn.results.empty()) return;
  Table table({"#", "OPERATION", "RESULT", "KEY", "VALUE"});
  for (size_t i = 0; i < txn.results.size(); ++i) {
    const client::OperationResult& result = txn.results[i];
    const std::string op = document["results"][i].value("op", "");
    table.add({{std::to_string(i)}, {escape(op)}, {outcome_of(result, op)}, {""}, {""}});
    for (const client::Item& item : result.items) {
      table.add({{""},
                 {""},
                 {op == "get" || op == "range" ? "" : "before"},
                 {escape(item.key, io.out_is_terminal)},
                 {value_summary(item, io.out_is_terminal)}});
    }
  }
  table.print(io.out, io.colours);
}

int run_txn(const Options& options, client::Client& client, Io& io) {
  const auto document = read_document(options, io);
  if (!document) return fail_locally(options, io, document.status().message());
  std::string error;
  if (!sdk::read_json<nlohmann::json>(*document, "the file", &error))
    return fail_locally(options, io,
                        (options.file == "-" ? "standard input" : options.file) + ": " + error);
  const auto result = client.txn_json(*document, options.request);
  if (!result) return fail(options, io, result.error());
  const int code = result->succeeded ? kExitDone : kExitNotFound;
  if (options.format == Format::kJson) return print_json_text(options, io, result->json, code);
  print_table(*result, io);
  return code;
}

}  // namespace

void add_txn_command(CLI::App& app, Options& options) {
  CLI::App& txn =
      add_command(app, options, "txn", run_txn,
                  "Run a transaction: comparisons select one of two lists of operations");
  txn.add_option("FILE", options.file, "The JSON body for POST /txn; - reads standard input")
      ->required()
      ->type_name("PATH");
  add_request_id(txn, options);
  txn.footer(kTxnFormat + app.get_footer());
}

}  // namespace kvstore::cli
