#include "backup/store.hpp"

namespace kvstore::backup {

Result<Contents> read_contents(Destination& destination) {
  const Result<std::vector<StoredFile>> files = destination.list();
  if (!files) return files.status();
  return classify(*files);
}

Status read_changes(Destination& destination, const Catalog& catalog, const ChangeFile& file,
                    const seal::KeyPtr& key, ChangeSink sink) {
  const std::string path = catalog.path_of(file);
  const auto named = [&](const Status& status) {
    if (status.ok()) return status;
    return Status(status.code(), destination.name() + "/" + path + ": " + status.message());
  };
  ChangeReader reader(catalog.cluster, file, key);
  const Status status =
      destination.read(path, [&](Bytes piece) { return named(reader.feed(piece, sink)); });
  return status.ok() ? named(reader.finish(sink)) : status;
}

Status mark_verified(Destination& destination, const Catalog& catalog, const Chain& chain) {
  Result<ScratchFile> file = ScratchFile::create();
  if (!file) return file.status();
  if (Status s = file->append("verified\n"); !s.ok()) return s;
  const VerifiedFile marker{chain.base.revision, chain.last_revision(), chain.base.time_ms};
  return destination.put(catalog.path_of(marker), *file);
}

}  // namespace kvstore::backup
