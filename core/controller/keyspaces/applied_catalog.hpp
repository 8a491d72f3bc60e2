// The catalog as this node has applied it, and the changes of it that the node has proposed.
#pragma once

#include <memory>
#include <utility>

#include "controller/keyspaces/catalog.hpp"
#include "node/context.hpp"

namespace kvstore::node {

class AppliedCatalog {
 public:
  explicit AppliedCatalog(const Context& ctx) : ctx_(ctx) {}

  const CatalogPtr& get() const { return catalog_; }  // never null
  const Catalog& operator*() const { return *catalog_; }
  const Catalog* operator->() const { return catalog_.get(); }

  // Decodes the applied record if it has changed.  CORRUPT if it is malformed.
  Status refresh() {
    const kv::CatalogRecordPtr& record = ctx_.applied().catalog;
    if (record == nullptr || record->version == catalog_->version) return Status();
    Result<CatalogPtr> decoded = Catalog::decode(*record);
    if (decoded) catalog_ = std::move(*decoded);
    return decoded.status();
  }

  // A proposal that changes the catalog keeps the token until its outcome is known.
  std::shared_ptr<void> change_token() const { return change_token_; }
  bool is_changing() const { return change_token_.use_count() > 1; }

 private:
  const Context& ctx_;
  CatalogPtr catalog_ = std::make_shared<const Catalog>();
  const std::shared_ptr<void> change_token_ = std::make_shared<char>();
};

}  // namespace kvstore::node
