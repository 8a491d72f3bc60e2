#include "runtime/engine/mirror_verbs.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "kv/mirror/document.hpp"
#include "kv/mirror/queries.hpp"
#include "kv/mirror/steps.hpp"
#include "kv/read/reader.hpp"
#include "node/arguments.hpp"
#include "node/verb_table.hpp"
#include "runtime/auth/tokens.hpp"

namespace kvstore::node::runtime {
namespace {

template <typename Response>
Result<std::string> response_text(Result<Response> response) {
  if (!response) return response.status();
  return kv::document_text<nlohmann::ordered_json>(std::move(*response));
}

Status split_upload(const kv::UploadRequest& upload, std::vector<kv::Command>* commands) {
  if (upload.offset % kv::kPartBytes != 0 || upload.offset / kv::kPartBytes > INT32_MAX)
    return invalid_argument(fmt::format("'offset' must be a multiple of {}", kv::kPartBytes));
  if (upload.data.empty()) commands->emplace_back(kv::UploadAbort{upload.upload_id});
  for (uint64_t at = 0; at < upload.data.size(); at += kv::kPartBytes) {
    const auto part = static_cast<uint32_t>((upload.offset + at) / kv::kPartBytes);
    commands->emplace_back(
        kv::UploadPart{upload.upload_id, part, upload.data.substr(at, kv::kPartBytes)});
  }
  return Status();
}

}  // namespace

struct MirrorVerbs::Job {
  std::shared_ptr<void> owner;  // see Engine::Parts
  ControlPtr control;
  Verdict verdict;
  std::vector<kv::Command> commands = {};
};

MirrorVerbs::MirrorVerbs(Gate* gate, kv::Store* state, FailedReadFn on_failed_read,
                         bool has_open_raft_port, uint64_t quota_bytes)
    : gate_(gate),
      state_(state),
      on_failed_read_(std::move(on_failed_read)),
      has_open_raft_port_(has_open_raft_port),
      quota_bytes_(quota_bytes) {}

void MirrorVerbs::run(ControlPtr control, const Verdict& verdict) {
  const auto job =
      std::make_shared<Job>(Job{gate_->parts().owner.lock(), std::move(control), verdict});
  post(job, [this, job] { return dispatch(job); });
}

void MirrorVerbs::post(const JobPtr& job, std::function<Status()> work) {
  const bool is_queued = worker_.push([job, work = std::move(work)] {
    if (Status s = work(); !s.ok()) job->control->fail(s);
  });
  if (!is_queued) job->control->fail({Code::kCancelled, "the node is shutting down"});
}

template <typename Request>
Status MirrorVerbs::start(const JobPtr& job) {
  Request request;
  Status parsed = kv::parse_document<nlohmann::json>(std::exchange(job->control->json, {}),
                                                     kv::UnknownFields::kRefuse, &request);
  if (!parsed.ok()) return parsed;
  if constexpr (requires { typename Request::Response; }) {
    read(job, [request](kv::View& view) { return response_text(kv::serve_query(view, request)); });
  } else if constexpr (std::is_same_v<Request, kv::UploadRequest>) {
    if (Status s = split_upload(request, &job->commands); !s.ok()) return s;
    propose(job, 0);
  } else {
    const kv::MirrorStep step = std::move(request);
    kv::StepInputs inputs;
    if (kv::needs_inputs(step, gate_->parts().machine->feature_level()))
      inputs = {gate_->parts().cluster_id(), read_be64(secure_random(sizeof inputs.random).data())};
    job->commands.emplace_back(kv::MirrorCommand{kv::encode_mirror_step(step, inputs),
                                                 secure_random(kv::auth::kSecretBytes)});
    propose(job, 0);
  }
  return Status();
}

Status MirrorVerbs::dispatch(const JobPtr& job) {
  struct Handler {
    Bytes name;
    Status (MirrorVerbs::*start)(const JobPtr&);
  };
  static constexpr Handler kHandlers[] = {
      {"mirror.status", &MirrorVerbs::start_status},
      {"mirror.feed", &MirrorVerbs::start<kv::FeedQuery>},
      {"mirror.value", &MirrorVerbs::start<kv::ValueQuery>},
      {"mirror.digest", &MirrorVerbs::start<kv::DigestQuery>},
      {"mirror.upload", &MirrorVerbs::start<kv::UploadRequest>},
      {"mirror.follow", &MirrorVerbs::start<kv::FollowStep>},
      {"mirror.install", &MirrorVerbs::start<kv::InstallStep>},
      {"mirror.apply", &MirrorVerbs::start<kv::ApplyStep>},
      {"mirror.report", &MirrorVerbs::start<kv::ReportStep>},
      {"mirror.demote", &MirrorVerbs::start<kv::DemoteStep>},
      {"mirror.promote", &MirrorVerbs::start<kv::PromoteStep>},
  };
  static_assert(handles_all_verbs(Verb::Server::kMirror, kHandlers));
  return (this->*std::ranges::find(kHandlers, job->control->verb, &Handler::name)->start)(job);
}

Status MirrorVerbs::start_status(const JobPtr& job) {
  read(job, [this](kv::View& view) {
    const kv::MirrorNode node{gate_->parts().cluster_id(),
                              quota_bytes_,
                              has_open_raft_port_,
                              gate_->options().allows_plaintext,
                              gate_->options().stores_plaintext,
                              gate_->options().is_copy};
    return response_text(kv::read_mirror_status(view, gate_->parts().clock->wall_ms(), node));
  });
  return Status();
}

void MirrorVerbs::read(const JobPtr& job, Query query) {
  auto barrier = std::make_unique<Read>();
  barrier->deadline_ms = job->control->deadline_ms;
  barrier->may_forward = job->control->may_forward;
  barrier->done = Completion<ReadOutcome>([this, job, query = std::move(query)](ReadOutcome&& out) {
    if (out.code != Code::kOk) return job->control->fail({out.code, out.message, out.reason});
    post(job, [this, job, query] {
      Status status = serve(job, query);
      if (!kv::is_damage(status)) return status;
      on_failed_read_(status);
      return Status(Code::kUnreachable, "the files of this node are damaged: use another member");
    });
  });
  gate_->parts().raft_thread->read(std::move(barrier));
}

Status MirrorVerbs::serve(const JobPtr& job, const Query& query) {
  Control& control = *job->control;
  if (gate_->parts().clock->now_ms() >= control.deadline_ms)
    return {Code::kTimeout, "too many requests of mirrors are waiting"};
  Result<std::string> json = [&]() -> Result<std::string> {
    const Result<std::unique_ptr<kv::View>> view = state_->open_view();
    if (!view) return view.status();
    const Access access{.need = verb_named(control.verb).need, .action = control.verb};
    if (Status s = gate_->recheck(view->get(), &job->verdict, access); !s.ok()) return s;
    return query(**view);
  }();
  if (json) control.finish(Code::kOk, {}, std::move(*json));
  return json.status();
}

// One at a time, because the leader may delay a large command, and parts must arrive in order.
void MirrorVerbs::propose(const JobPtr& job, size_t next) {
  const kv::Command command = std::move(job->commands[next]);
  auto proposal = std::make_unique<Proposal>();
  proposal->command = kv::encode_command(command, job->verdict.caller);
  proposal->classify(command);
  proposal->deadline_ms = job->control->deadline_ms;
  proposal->may_forward = job->control->may_forward;
  const bool is_step = std::holds_alternative<kv::MirrorCommand>(command);
  proposal->done = Completion<ProposalOutcome>([this, job, next, is_step](ProposalOutcome&& out) {
    if (out.code != Code::kOk) return job->control->fail(out.status());
    if (next + 1 == job->commands.size()) {
      const kv::StepResponse response{!is_step || out.result.succeeded};
      return job->control->finish(Code::kOk, {},
                                  kv::document_text<nlohmann::ordered_json>(response));
    }
    post(job, [this, job, next] {
      propose(job, next + 1);
      return Status();
    });
  });
  gate_->parts().raft_thread->submit(std::move(proposal));
}

}  // namespace kvstore::node::runtime
