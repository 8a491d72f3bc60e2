// The templates of engine.hpp: trampolines between the C ABI's callbacks and closures.
#pragma once

#include <kvstore/sdk/guard.hpp>

#include "engine.hpp"

namespace kvstore::http {

template <typename Fn>
void guarded(const sdk::Host& host, Exchange& exchange, Fn&& fn) noexcept {
  try {
    try {
      std::forward<Fn>(fn)();
    } catch (const ApiError& e) {
      exchange.fail(e);
    } catch (const std::exception& e) {
      host.log(KVS_LEVEL_ERROR,
               std::string("internal error while handling a request: ").append(e.what()));
      exchange.fail(error_from_status(KVS_E_INTERNAL, e.what()));
    }
  } catch (...) {
    // There is no memory to build the error. An empty response needs no allocation.
    Response empty;
    empty.status = 500;
    exchange.respond(std::move(empty));
  }
}

// The state of a pending call. Destroyed on completion.
template <typename Fn, bool kAnyStatus>
struct Engine::Completion {
  std::shared_ptr<Engine> engine;
  ExchangePtr exchange;
  Fn fn;
  bool is_part = false;  // an upload part, which has no effect until a transaction uses it

  static void done(void* user, const kvs_result* result) noexcept {
    std::unique_ptr<Completion> self(static_cast<Completion*>(user));
    const std::shared_ptr<Engine> engine = self->engine;
    if (!self->is_part && result->committed != KVS_COMMITTED_NO) self->exchange->note_write();
    guarded(engine->host_, *self->exchange, [&] {
      if (!kAnyStatus && result->status != KVS_OK) throw error_from_result(*result);
      self->fn(*result);
    });
    self.reset();
    engine->finish();
  }

  // Calls submit(done, user, error). Responds with the error if the engine rejects the call.
  template <typename Submit>
  static void start_or_fail(std::shared_ptr<Engine> engine, const ExchangePtr& exchange, Fn fn,
                            Submit&& submit, bool is_part = false) {
    auto self = std::make_unique<Completion>(Completion{engine, exchange, std::move(fn), is_part});
    kvs_error err = sdk::make_error();
    engine->begin();
    const kvs_status status = submit(&Completion::done, self.get(), &err);
    if (status == KVS_OK) {
      static_cast<void>(self.release());
      return;
    }
    engine->finish();
    exchange->respond(error_from_status(status, err.message));
  }
};

template <typename Fn>
void Engine::txn(const ExchangePtr& exchange, const kvs_call& call, const kvs_txn& txn, Fn fn) {
  auto checked = [fn = std::move(fn),
                  has_id = call.request_id.len != 0](const kvs_result& result) mutable {
    if (result.status != KVS_OK) throw error_from_txn(result, has_id);
    fn(result);
  };
  const kvs_call marked = mark(call);
  Completion<decltype(checked), true>::start_or_fail(
      shared_from_this(), exchange, std::move(checked),
      [&](kvs_done done, void* user, kvs_error* err) {
        return table_->txn(table_->ctx, &marked, &txn, done, user, err);
      });
}

template <typename Fn>
void Engine::txn_any(const ExchangePtr& exchange, const kvs_call& call, const kvs_txn& txn, Fn fn) {
  using Pending = Completion<Fn, true>;
  auto self = std::make_unique<Pending>(Pending{shared_from_this(), exchange, std::move(fn)});
  const kvs_call marked = mark(call);
  kvs_error err = sdk::make_error();
  begin();
  const kvs_status status =
      table_->txn(table_->ctx, &marked, &txn, &Pending::done, self.get(), &err);
  if (status == KVS_OK) {
    static_cast<void>(self.release());
    return;
  }
  finish();
  kvs_result refused{};
  refused.struct_size = sizeof refused;
  refused.status = status;
  refused.message = sdk::slice(err.message);
  self->fn(refused);
}

template <typename Fn>
void Engine::control(const ExchangePtr& exchange, const kvs_call& call, const char* verb,
                     std::string_view json, Fn fn) {
  const kvs_slice document = sdk::slice(json);
  const kvs_call marked = mark(call);
  Completion<Fn, false>::start_or_fail(
      shared_from_this(), exchange, std::move(fn), [&](kvs_done done, void* user, kvs_error* err) {
        return table_->control(table_->ctx, &marked, verb, &document, done, user, err);
      });
}

template <typename Fn>
void Engine::control_any(const ExchangePtr& exchange, const kvs_call& call, const char* verb,
                         std::string_view json, Fn fn) {
  const kvs_slice document = sdk::slice(json);
  const kvs_call marked = mark(call);
  Completion<Fn, true>::start_or_fail(
      shared_from_this(), exchange, std::move(fn), [&](kvs_done done, void* user, kvs_error* err) {
        return table_->control(table_->ctx, &marked, verb, &document, done, user, err);
      });
}

template <typename Fn>
void Engine::control_own(const ExchangePtr& exchange, const char* verb, std::string_view json,
                         Fn fn) {
  const kvs_slice document = sdk::slice(json);
  Completion<Fn, false>::start_or_fail(
      shared_from_this(), exchange, std::move(fn), [&](kvs_done done, void* user, kvs_error* err) {
        return table_->control(table_->ctx, nullptr, verb, &document, done, user, err);
      });
}

template <typename Fn>
void Engine::upload_write(const ExchangePtr& exchange, const Upload& upload, std::string_view chunk,
                          Fn fn) {
  const kvs_slice bytes = sdk::slice(chunk);
  Completion<Fn, false>::start_or_fail(
      shared_from_this(), exchange, std::move(fn),
      [&](kvs_done done, void* user, kvs_error* err) {
        return table_->upload_write(upload.raw(), &bytes, done, user, err);
      },
      /*is_part=*/true);
}

template <typename Fn>
struct Engine::ReadCompletion {
  std::shared_ptr<Engine> engine;
  ExchangePtr exchange;
  Fn fn;
  UniqueFunction<void(const ApiError&)> on_error;  // empty: respond with the error
  bool past = false;                               // the read specifies a revision

  // A well-formed read can be invalid only because its revision does not exist yet.
  static ApiError refine_error(ApiError error, bool past) {
    if (past && error.code == status_name(KVS_E_INVALID)) error.code = "future_revision";
    return error;
  }

  // Hands the reader over to the exchange's thread.
  static void resume(std::unique_ptr<ReadCompletion> self, Reader reader) {
    ExchangePtr exchange = self->exchange;
    exchange->post([self = std::move(self), reader = std::move(reader)]() mutable {
      guarded(self->engine->host_, *self->exchange, [&] { self->fn(std::move(reader)); });
    });
  }

  static void fail(std::unique_ptr<ReadCompletion> self, ApiError error) {
    if (!self->on_error) throw error;
    ExchangePtr exchange = self->exchange;
    exchange->post([self = std::move(self), error = std::move(error)] {
      guarded(self->engine->host_, *self->exchange, [&] { self->on_error(error); });
    });
  }

  static void done(void* user, const kvs_result* result, kvs_reader* raw) noexcept {
    std::unique_ptr<ReadCompletion> self(static_cast<ReadCompletion*>(user));
    const std::shared_ptr<Engine> engine = self->engine;
    ExchangePtr exchange = self->exchange;
    guarded(engine->host_, *exchange, [&] {
      Reader reader(engine, raw, result->at.term);
      if (result->status != KVS_OK) {
        ApiError error = refine_error(error_from_result(*result), self->past);
        fail(std::move(self), std::move(error));
        return;
      }
      if (raw == nullptr) throw error_from_status(KVS_E_INTERNAL, "the engine returned no reader");
      resume(std::move(self), std::move(reader));
    });
    self.reset();
    exchange.reset();
    engine->finish();
  }
};

template <typename Fn>
void Engine::read_open(const ExchangePtr& exchange, const kvs_call& call,
                       const kvs_read_options& options, Fn fn,
                       UniqueFunction<void(const ApiError&)> on_error) {
  using Pending = ReadCompletion<Fn>;
  const bool past = options.revision != 0 || options.min_revision != 0;
  auto self = std::make_unique<Pending>(
      Pending{shared_from_this(), exchange, std::move(fn), std::move(on_error), past});
  kvs_error err = sdk::make_error();
  kvs_reader* now = nullptr;
  const kvs_call marked = mark(call);
  begin();
  const kvs_status status =
      table_->read_open(table_->ctx, &marked, &options, &Pending::done, self.get(), &now, &err);
  if (status == KVS_OK && now == nullptr) {
    static_cast<void>(self.release());
    return;
  }
  finish();
  if (status != KVS_OK) throw Pending::refine_error(error_from_status(status, err.message), past);
  Pending::resume(std::move(self), Reader(shared_from_this(), now, 0));
}

template <typename Sink>
bool Reader::get(std::string_view key, Sink&& sink) const {
  struct Context {
    std::remove_reference_t<Sink>& sink;
    bool found;
  } context{sink, false};
  const kvs_slice slice = sdk::slice(key);
  kvs_error err = sdk::make_error();
  const kvs_status status = engine_->table()->get(
      reader_, &slice,
      [](void* ctx, const kvs_item* item) noexcept -> kvs_status {
        return sdk::guard(nullptr, [&] {
          auto* c = static_cast<Context*>(ctx);
          c->found = true;
          c->sink(*item);
        });
      },
      &context, &err);
  if (status == KVS_E_NOT_FOUND) return false;
  if (status != KVS_OK) throw error_from_status(status, err.message);
  return context.found;
}

template <typename Sink>
bool Reader::scan(KeyRange* rest, bool keys_only, uint64_t limit, uint64_t bytes_max,
                  Sink&& sink) const {
  struct Context {
    std::remove_reference_t<Sink>& sink;
    std::string last_key;  // empty: nothing was delivered
    std::string cursor;
    bool stopped;
  } context{sink, {}, {}, false};
  const auto take_item = [](void* ctx, const kvs_item* item) noexcept -> kvs_status {
    return sdk::guard(nullptr, [&] {
      auto* c = static_cast<Context*>(ctx);
      c->last_key = sdk::view(item->key);
      if (c->sink(*item)) return KVS_OK;
      c->stopped = true;
      return KVS_E_END;
    });
  };
  const auto take_cursor = [](void* ctx, const kvs_slice* cursor) noexcept -> kvs_status {
    return sdk::guard(nullptr, [&] { static_cast<Context*>(ctx)->cursor = sdk::view(*cursor); });
  };
  const uint32_t flags = (keys_only ? uint32_t{KVS_OP_KEYS_ONLY} : 0u) |
                         (rest->reverse ? uint32_t{KVS_OP_REVERSE} : 0u);
  const kvs_range range = rest->to_abi();
  kvs_error err = sdk::make_error();
  // The host calls both sinks with this one context.
  const kvs_status status = engine_->table()->scan(reader_, &range, flags, limit, bytes_max,
                                                   take_item, &context, take_cursor, &err);
  if (!context.cursor.empty()) {
    rest->continue_from(context.cursor);
  } else if (!context.last_key.empty()) {
    rest->continue_after(context.last_key);
  }
  if (context.stopped) return true;
  if (status != KVS_OK && status != KVS_E_END) throw error_from_status(status, err.message);
  return !context.cursor.empty();
}

}  // namespace kvstore::http
