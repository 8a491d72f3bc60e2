#include "node/status/load_survey.hpp"

#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include "node/arguments.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

using nlohmann::ordered_json;
using LoadRows = std::vector<ordered_json>;

constexpr size_t kTopRows = 20;
constexpr uint64_t kLoadReportTimeoutMs = 2'000;
constexpr const char* kLoadRates[] = {"calls_per_s", "bytes_per_s", "time_ms_per_s",
                                      "refused_per_s"};

double number_in(const ordered_json& row, const std::string& name) {
  const auto field = row.find(name);
  return field != row.end() && field->is_number() ? field->get<double>() : 0;
}

// The inverse of set_bytes().
std::optional<std::string> bytes_in(const ordered_json& row, const std::string& name) {
  const bool is_text = row.contains(name);
  const auto field = row.find(is_text ? name : name + "_base64");
  if (field == row.end() || !field->is_string()) return std::nullopt;
  const auto& text = field->get_ref<const std::string&>();
  return is_text ? text : sdk::base64_decode(text);
}

std::optional<kv::Range> range_in(const ordered_json& row) {
  using enum kv::Range::Kind;
  if (const auto key = bytes_in(row, "key")) return kv::Range{kKey, *key, {}};
  if (const auto prefix = bytes_in(row, "prefix")) return kv::Range{kPrefix, *prefix, {}};
  const auto start = bytes_in(row, "start"), end = bytes_in(row, "end");
  if (!start) return std::nullopt;
  return kv::Range{end ? kUntil : kFrom, *start, end.value_or("")};
}

void hide_unreadable_range(const kv::auth::Rules& rules, const kv::auth::User& user,
                           ordered_json* row) {
  const std::optional<kv::Range> range = range_in(*row);
  if (!range) return;
  // An empty range needs no permission, but its bounds may be keys.
  if (!kv::KeyInterval(*range).empty() && rules.check_range(user, kv::auth::kRead, *range).ok())
    return;
  for (const std::string name : {"key", "prefix", "start", "end"}) {
    row->erase(name);
    row->erase(name + "_base64");
  }
  (*row)["hidden"] = true;
}

// Adds up the rates of the rows that differ only in them and in their node.
LoadRows sum_rates(const LoadRows& rows) {
  std::map<std::string, ordered_json> sums;
  for (const ordered_json& row : rows) {
    ordered_json label = row;
    label.erase("node_id");
    for (const char* rate : kLoadRates) label.erase(rate);
    ordered_json& sum = sums.try_emplace(text_of(label), label).first->second;
    for (const char* rate : kLoadRates)
      sum[rate] = std::round((number_in(sum, rate) + number_in(row, rate)) * 100) / 100;
  }
  LoadRows out;
  for (auto& [label, sum] : sums) out.push_back(std::move(sum));
  return out;
}

LoadRows top_rows(LoadRows rows, const std::string& by) {
  std::ranges::stable_sort(rows, std::greater(), [&](auto& row) { return number_in(row, by); });
  rows.resize(std::min(rows.size(), kTopRows));
  return rows;
}

}  // namespace

struct LoadSurvey::Inquiry {
  ControlPtr control;
  std::string sort_field;
  size_t awaited = 1;  // top() holds one, because a request may fail at once
  std::map<std::string, LoadRows> lists;
  std::vector<std::string> missing;

  void add_report(const std::string& member, const ControlOutcome& outcome) {
    auto report = sdk::parse_json<ordered_json>(outcome.json);
    if (outcome.code != Code::kOk || !report.is_object()) return missing.push_back(member);
    for (const auto& [list, rows] : report.items()) {
      for (ordered_json& row : rows) {
        if (row.is_object()) lists[list].emplace_back(std::move(row))["node_id"] = member;
      }
    }
  }
};

void LoadSurvey::own(ControlPtr control) const {
  const std::string sort = Arguments(control->json).text("sort").value_or("");
  control->finish(Code::kOk, {}, ctx_.options().report_load(sort));
}

void LoadSurvey::top(ControlPtr control) {
  Arguments args(control->json);
  const std::string sort = args.text("sort").value_or("bytes");
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  if (sort != "time" && sort != "calls" && sort != "bytes")
    return control->fail(invalid_argument("'sort' must be time, calls or bytes"));
  const uint64_t now_ms = ctx_.now_ms();
  const uint64_t deadline_ms =
      std::min(now_ms + kLoadReportTimeoutMs, (now_ms + control->deadline_ms) / 2);
  const auto inquiry = std::make_shared<Inquiry>();
  inquiry->control = std::move(control);
  inquiry->sort_field = sort == "time" ? "time_ms_per_s" : sort + "_per_s";
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (ctx_.membership().is_host_only(member.id)) continue;
    ++inquiry->awaited;
    const auto on_report = [this, inquiry, name = member.name](const ControlOutcome& outcome) {
      inquiry->add_report(name, outcome);
      count_response(inquiry.get());
    };
    ControlPtr ask = own_request(Addressee::kMember, kOwnLoadVerb,
                                 ordered_json{{"sort", sort}}.dump(), deadline_ms, on_report);
    if (member.id == ctx_.identity().id) {
      own(std::move(ask));
    } else {
      forwarder_.ask_member(member.id, std::move(ask));
    }
  }
  count_response(inquiry.get());
}

void LoadSurvey::count_response(Inquiry* inquiry) const {
  if (--inquiry->awaited != 0) return;
  Control& control = *inquiry->control;
  // The rules may have changed meanwhile.
  if (const Status allowed = leader_.check(control); !allowed.ok()) return control.fail(allowed);
  if (const kv::auth::UserPtr user = leader_.restricted_user(control)) {
    for (auto& [list, rows] : inquiry->lists) {
      for (ordered_json& row : rows) hide_unreadable_range(*ctx_.applied().rules, *user, &row);
    }
  }
  ordered_json out;
  for (const char* list : {"users", "addresses", "prefixes"})
    out[list] = top_rows(sum_rates(inquiry->lists[list]), inquiry->sort_field);
  out["watches"] = top_rows(std::move(inquiry->lists["watches"]), "lag_revisions");
  out["slow"] = top_rows(std::move(inquiry->lists["slow"]), "time_ms");
  out["missing"] = inquiry->missing;
  control.finish(Code::kOk, {}, text_of(out));
}

}  // namespace kvstore::node
