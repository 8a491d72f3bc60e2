// The undo command, which puts keys back from the history.
#include <kvstore/sdk/text/ascii.hpp>

#include <fmt/format.h>

#include "command.hpp"
#include "common/process.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "undo_plan.hpp"
#include "undo_time.hpp"

namespace kvstore::cli {
namespace {

Cell action_of(const UndoStep& step) {
  if (!step.skip_reason.empty()) return {"skip"};
  if (step.old == nullptr) return {"delete", Colour::kBad};
  return {step.current == nullptr ? "create" : "replace", Colour::kGood};
}

std::string version_summary(const client::Item& item) {
  if (item.lease != 0) return fmt::format("{} [lease {}]", value_summary(item), item.lease);
  if (item.ttl == 0ms) return value_summary(item);
  return fmt::format("{} [ttl {}]", value_summary(item),
                     seconds_text(static_cast<uint64_t>(item.ttl.count())));
}

class Undo {
 public:
  Undo(const Options& options, client::Client& client, Io& io)
      : options_(options), client_(client), io_(io), is_json_(options.format == Format::kJson) {}

  int run() {
    if (const auto error = find_revisions()) return fail(options_, io_, *error);
    auto file = tools::ScratchFile::create_encrypted();
    if (!file) return fail_locally(options_, io_, file.status().message());
    UndoPlan plan(client_, std::move(*file), to_, from_);
    if (const auto error =
            plan.prepare(options_.range(), [&](const UndoStep& step) { show(step); }))
      return fail(options_, io_, *error);
    if (options_.dry_run || planned_ == 0) return report(planned_);
    if (!options_.is_confirmed) {
      const std::string question =
          fmt::format("Return {} to revision {}?", count_text(planned_, "key"), to_);
      if (!io_.in_is_terminal)
        return fail_locally(options_, io_, "nothing was changed: without a terminal, pass --yes");
      if (!confirm(question, io_)) return fail_locally(options_, io_, "nothing was changed");
    }
    io_.out.flush();
    return apply(plan);
  }

 private:
  UndoPlan::Failure find_revisions() {
    const auto now = client_.list_page(options_.range());
    if (!now) return now.error();
    from_ = now->info.revision;
    const RestoreOptions& moment = options_.restore;
    const auto to = moment.revision
                        ? *moment.revision
                        : revision_at_time(client_, options_.range(), *moment.until_ms, from_);
    if (!to) return to.error();
    to_ = *to;
    if (to_ <= from_) return std::nullopt;
    return client::Error{
        client::ErrorKind::kRefused, "future_revision",
        fmt::format("revision {} does not exist yet: the latest is {}", to_, from_)};
  }

  void show(const UndoStep& step) {
    const bool is_skipped = !step.skip_reason.empty();
    ++(is_skipped ? skipped_ : planned_);
    Cell action = action_of(step);
    if (is_json_) {
      Json line = {{"action", action.text}};
      add_key(line, step.key());
      if (step.old) line["old"] = item_document(*step.old, true);
      if (step.current) line["current"] = item_document(*step.current, true);
      if (is_skipped) line["reason"] = step.skip_reason;
      return print_json_line(line, io_.out);
    }
    action.text = fmt::format("{:9}", action.text);
    io_.out << paint(action, io_.colours)
            << paint({escape(step.key()), Colour::kStrong}, io_.colours);
    if (is_skipped) {
      io_.out << "  (" << step.skip_reason << ")";
    } else {
      if (step.old) io_.out << "  " << version_summary(*step.old);
      if (step.current) io_.out << "  (now " << version_summary(*step.current) << ")";
    }
    io_.out << '\n';
  }

  int apply(UndoPlan& plan) {
    Progress progress(io_, "undo", planned_, "keys");
    uint64_t written = 0;
    auto error = plan.apply([&](const std::string& key, bool is_written) {
      if (is_written) return progress.update(++written);
      progress.finish();
      io_.err << escape(key) << " was left as it is: it or its lease changed after the preview\n";
    });
    progress.finish();
    if (!error) return report(written);
    error->request = {};  // the user retries the undo, not a single request
    error->message += fmt::format(" ({} of {} done; to continue, run it again with --to {})",
                                  written, count_text(planned_, "key"), to_);
    return fail(options_, io_, *error);
  }

  int report(uint64_t written) {
    const uint64_t conflicts = planned_ - written;
    const std::string keys = count_text(written, "key");
    if (is_json_) {
      print_json_line({{"from_revision", from_},
                       {"to_revision", to_},
                       {"changed", written},
                       {"skipped", skipped_},
                       {"conflicts", conflicts},
                       {"dry_run", options_.dry_run}},
                      io_.out);
    } else if (planned_ == 0) {
      io_.out << "Nothing to undo since revision " << to_ << '\n';
      if (io_.progress) io_.err << "--to needs the revision before the mistake; see 'history'.\n";
      suggest_prefix(options_, io_);
    } else if (options_.dry_run) {
      io_.out << "Dry run: " << keys << " would return to revision " << to_ << '\n';
    } else if (conflicts != 0) {
      io_.out << "Only " << keys << " returned to revision " << to_ << '\n';
    } else {
      io_.out << "OK " << keys << " returned to revision " << to_ << "; --to " << from_
              << " (a revision) reverses this while the history lasts\n";
    }
    return conflicts == 0 ? kExitDone : kExitNotFound;
  }

  const Options& options_;
  client::Client& client_;
  Io& io_;
  const bool is_json_;
  uint64_t from_ = 0, to_ = 0;  // revisions
  uint64_t planned_ = 0, skipped_ = 0;
};

int run_undo(const Options& options, client::Client& client, Io& io) {
  return Undo(options, client, io).run();
}

}  // namespace

void add_undo_command(CLI::App& app, Options& options) {
  CLI::App& undo = add_command(app, options, "undo", run_undo,
                               "Put keys back as they were at a revision or a time");
  add_key_or_prefix(undo, options, "All keys with this prefix; those created later are deleted");
  undo.add_flag("--all", options.all, "All keys");
  const auto set_moment = [&moment = options.restore](const std::string& text) {
    moment.revision = sdk::parse_number<uint64_t>(text);
    if (moment.revision == 0u) reject("--to", text, "is not a revision: the first is 1");
    if (moment.revision) return;
    moment.until_ms = require_time("--to", text);
    if (moment.until_ms > tools::unix_time_ms())
      reject("--to", text, "is in the future; a time without a zone is in UTC");
  };
  undo.add_option_function<std::string>("--to", set_moment,
                                        "The revision before the mistake, a time such as "
                                        "2026-03-01T12:30:00Z, or an age such as 10m")
      ->required()
      ->type_name("REVISION|TIME");
  undo.add_flag("--dry-run", options.dry_run, "Only show what would change");
  undo.add_flag("--yes", options.is_confirmed, "Do not ask");
  undo.callback([&options, &undo] { require_selection(undo, options); });
}

}  // namespace kvstore::cli
