#include "server/source_reader.hpp"

#include <utility>

namespace kvstore::http {

void SourceReader::fetch(std::shared_ptr<net::Channel> connection) {
  connection_ = std::move(connection);
  ready_.store(false, std::memory_order_relaxed);
  pool_->submit(shared_from_this());
}

void SourceReader::close() {
  // If a read is in progress, the pool is the last owner and will destroy the source.
  if (!is_ready() || response_.source == nullptr) return;
  ended_ = true;
  pool_->submit(shared_from_this());
}

void SourceReader::run() noexcept {
  try {
    if (!ended_) read_piece();
  } catch (...) {
    ended_ = failed_ = true;
  }
  if (ended_) response_.source.reset();
  const std::shared_ptr<net::Channel> connection = std::move(connection_);
  ready_.store(true, std::memory_order_release);
  if (connection != nullptr) connection->wake();
}

void SourceReader::read_piece() {
  std::string piece;
  kvs_status status = KVS_E_INTERNAL;
  try {
    status = response_.source->next(&piece);
  } catch (...) {
    // `status` remains KVS_E_INTERNAL.
  }
  ended_ = status != KVS_OK;
  const bool broken = status != KVS_OK && status != KVS_E_END;
  if (broken && !begun_) {
    // Nothing has been sent yet, so an error response is still possible.
    append_response(
        error_response(error_from_status(KVS_E_INTERNAL, "the value could not be read")), context_,
        &text_);
    return;
  }
  sent_ += piece.size();
  const uint64_t announced = response_.source_bytes.value_or(sent_);
  failed_ = broken || sent_ > announced || (ended_ && sent_ != announced);
  ended_ = ended_ || failed_;
  if (broken || sent_ > announced) return;
  const bool first = !std::exchange(begun_, true);
  if (first) append_response(response_, context_, &text_);
  if (!is_open_ended(response_)) {
    // Pieces are large, so copy only the first one.
    if (first) text_.reserve(text_.size() + piece.size());
    first ? void(text_.append(piece)) : text_.swap(piece);
    return;
  }
  append_piece(piece, context_, &text_);
  if (ended_) append_end(context_, &text_);
}

}  // namespace kvstore::http
