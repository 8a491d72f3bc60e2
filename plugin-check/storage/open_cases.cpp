// Cases about opening and closing, for both logs and states.
// Method: open instances in directories that are prepared as the host prepares them.
#include <filesystem>
#include <fstream>

#include <kvstore/sdk/guard.hpp>

#include "log_driver.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

// Creates an instance, writes to it and closes it.
void create_and_use(Context& c, const std::string& dir) {
  if (c.kind == kLog) {
    MirroredLog log(c, dir);
    log.append(10, 1);
    log.compact(5);
    log.reset(2, 20);
    log.check_after_reopen();
  } else {
    MirroredState state(c, dir);
    state.write({put("a", "1")}, true);
    state.restore({});
    state.check_after_reopen();
  }
}

void empty_without_create(Context& c) {
  prepare_directory(c.sub("lost"));
  for (const char* attempt : {"the first", "the second"}) {
    std::string message;
    const kvs_status status = try_open(c, c.sub("lost"), 0, &message);
    KIT_REQUIRE(status == KVS_E_NOT_FOUND || status == KVS_E_CORRUPT,
                std::string(attempt) + " open without CREATE, in a directory that holds only " +
                    KVS_STORAGE_MARKER ", returned " + status_name(status) + " " + message +
                    ", expected NOT_FOUND or CORRUPT");
  }
}

void reopen_of_unused(Context& c) {
  std::string message;
  kvs_status status = try_open(c, c.sub("unused"), KVS_STORAGE_CREATE, &message);
  expect_ok("open with CREATE", status, message);
  status = try_open(c, c.sub("unused"), 0, &message);
  expect_ok("the second open, without CREATE,", status, message);
}

void unknown_open_flag(Context& c) {
  allow_host_bug();
  const std::string dir = c.sub("refused");
  for (const uint32_t flag : {2u, 4u, 1u << 15, 1u << 16, 1u << 31}) {
    const std::string call = "open with CREATE and the unknown flag " + show_flags(flag);
    std::string message;
    const kvs_status status = try_open(c, dir, KVS_STORAGE_CREATE | flag, &message);
    expect_status(call, status, KVS_E_UNSUPPORTED, message);
    KIT_REQUIRE(flags_for(dir, KVS_STORAGE_CREATE) != 0, call + " failed, but created files");
  }
}

void marker_is_left_alone(Context& c) {
  create_and_use(c, "instance");
  std::ifstream marker(c.sub("instance/" KVS_STORAGE_MARKER));
  KIT_REQUIRE(marker.is_open(), "the plugin removed the host's file " KVS_STORAGE_MARKER);
  const std::string text(std::istreambuf_iterator<char>(marker), {});
  expect_equal<std::string_view>("the content of " KVS_STORAGE_MARKER, text, kMarkerText);
}

void stays_in_its_directory(Context& c) {
  const std::string name = "a b%20?#'\u00e9";
  const Step step("with a data_dir that ends in " + show(name) + " and is not NUL-terminated");
  create_and_use(c, name);
  for (const auto& entry : std::filesystem::directory_iterator(c.dir)) {
    KIT_REQUIRE(entry.path().filename() == name,
                "the plugin created " + entry.path().string() + ", which is outside data_dir");
  }
}

void empty_config(Context& c) {
  if (!c.schema_refusal("{}").empty()) skip("the config_schema requires options");
  c.config = "{}";
  if (try_open(c, c.sub("braces"), KVS_STORAGE_CREATE) != KVS_OK) skip("open requires options");
  c.config = "";
  const Step step("with a config_json of length 0");
  create_and_use(c, "empty");
}

// Makes a write that must be INVALID.
kvs_status refused_write(Context& c, kvs_error* err) {
  allow_host_bug();
  if (c.kind == kLog) {
    LogDriver log(c, err == nullptr ? "without" : "with");
    kvs_log_write w{};
    w.struct_size = sizeof w;
    w.flags = KVS_LOG_TRUNCATE;
    w.truncate_from = 99;
    return log.api().write(log.handle(), &w, err);
  }
  StateDriver state(c, err == nullptr ? "without" : "with");
  state.apply({{}, {1, 5}, "", false});
  const kvs_applied backwards{sizeof backwards, 0, {1, 4}, {}};
  const kvs_kv_batch b{sizeof b, 0, nullptr, 0, &backwards};
  return state.api().write(state.handle(), &b, err);
}

void error_null_is_ok(Context& c) {
  expect_status("an invalid write with a NULL kvs_error", refused_write(c, nullptr), KVS_E_INVALID);
}

void errors_have_messages(Context& c) {
  kvs_error err = sdk::make_error();
  const kvs_status status = refused_write(c, &err);
  KIT_REQUIRE(!message_of(err).empty(),
              "an invalid write returned " + status_name(status) + " without a message");
}

}  // namespace

void add_open_cases(Suite& suite) {
  suite.add({
      {"open-empty-without-create-is-not-found",
       "Without CREATE, missing files are NOT_FOUND or CORRUPT, and are not created again.", kMust,
       kStorage | kOnDisk, empty_without_create},
      {"reopen-of-unused-instance", "A created instance opens again although nothing was written.",
       kMust, kStorage | kOnDisk, reopen_of_unused},
      {"open-unknown-flag-is-refused",
       "An unknown flag of open is UNSUPPORTED and creates no file.", kMust, kStorage,
       unknown_open_flag},
      {"open-leaves-the-marker-alone", "The plugin does not change the host's file ENGINE.", kMust,
       kStorage, marker_is_left_alone},
      {"open-stays-in-its-directory", "data_dir may have any name, and all files are inside it.",
       kMust, kStorage, stays_in_its_directory},
      {"open-with-empty-config", "An empty config_json means the same as {}.", kMust, kStorage,
       empty_config},
      {"error-null-is-ok", "A failing write accepts a NULL kvs_error.", kMust, kStorage,
       error_null_is_ok},
      {"errors-have-messages", "A refused write explains the reason in its kvs_error.", kShould,
       kStorage, errors_have_messages},
  });
}

}  // namespace kvstore::check
