#include "backup/store.hpp"

namespace kvstore::backup {

Status put_marker(Destination& destination, const std::string& path, Bytes text) {
  Result<ScratchFile> file = ScratchFile::create();
  if (!file) return file.status();
  if (Status s = file->append(text); !s.ok()) return s;
  return destination.put(path, *file);
}

Result<Contents> read_contents(Destination& destination) {
  const Result<std::vector<StoredFile>> files = destination.list();
  if (!files) return files.status();
  return classify(*files);
}

Status read_changes(Destination& destination, const Catalog& catalog, const ChangeFile& file,
                    const seal::KeyPtr& key, ChangeSink sink, RuleChanges* rules) {
  const std::string path = catalog.path_of(file);
  const auto named = [&](const Status& status) {
    if (status.ok()) return status;
    return Status(status.code(), destination.name() + "/" + path + ": " + status.message());
  };
  ChangeReader reader(catalog.cluster, file, key);
  Status status =
      destination.read(path, [&](Bytes piece) { return named(reader.feed(piece, sink)); });
  if (status.ok()) status = named(reader.finish(sink));
  if (rules != nullptr) *rules = reader.rules();
  return status;
}

Status mark_verified(Destination& destination, const Catalog& catalog, const Chain& chain) {
  const VerifiedFile marker{chain.base.revision, chain.last_revision(), chain.base.time_ms};
  return put_marker(destination, catalog.path_of(marker), "verified\n");
}

Status mark_keyspace(Destination& destination, const Catalog& catalog, const std::string& name) {
  return put_marker(destination, catalog.path_of(KeyspaceFile{name}), name + "\n");
}

}  // namespace kvstore::backup
