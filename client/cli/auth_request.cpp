#include "auth_request.hpp"

#include <kvstore/sdk/text/json.hpp>

#include "exit_code.hpp"
#include "lib/percent.hpp"

namespace kvstore::cli {

std::string auth_path(const char* collection, const std::string& name) {
  return std::string("/") + collection + "/" + client::percent_encode(name);
}

int run_auth_request(const Options& options, client::Client& client, Io& io,
                     const AuthRequest& request, const std::function<void(const Json&)>& print) {
  std::string body;
  try {
    if (!request.body.is_null()) body = request.body.dump();
  } catch (const Json::type_error&) {
    return fail(options, io, usage_error("names, labels and passwords must be UTF-8"));
  }
  const auto response = client.auth_json(request.method, request.path, body);
  if (!response) return fail(options, io, response.error());
  if (options.format == Format::kJson) return print_json_text(options, io, *response);
  print(sdk::parse_json<Json>(*response));
  return kExitDone;
}

int run_auth_change(const Options& options, client::Client& client, Io& io,
                    const AuthRequest& request, const std::string& message) {
  return run_auth_request(options, client, io, request,
                          [&](const Json&) { io.out << "OK " << escape(message) << '\n'; });
}

std::string field_text(const Json& object, const char* name) {
  const auto field = object.find(name);
  std::string out;
  if (field != object.end()) {
    // A value that is not a list is iterated as one element.
    for (const Json& element : *field) {
      if (element.is_structured()) continue;
      if (!out.empty()) out += ',';
      out += element.is_string() ? element.get<std::string>() : element.dump();
    }
  }
  return out.empty() ? "-" : escape(out);
}

std::vector<Json> field_objects(const Json& object, const char* name) {
  std::vector<Json> out;
  if (const auto field = object.find(name); field != object.end()) {
    for (const Json& element : *field) {
      if (element.is_object()) out.push_back(element);
    }
  }
  return out;
}

}  // namespace kvstore::cli
