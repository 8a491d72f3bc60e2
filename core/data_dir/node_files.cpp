#include "data_dir/node_files.hpp"

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/identity_file.hpp"
#include "data_dir/layout.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore {
namespace {

// The identity comes last, because a start needs the others with it.
constexpr const char* kNodeFiles[] = {layout::kKeyring, layout::kHostingRecord, layout::kIdentity};

std::string spare_of(const char* name) {
  return std::string(name) + layout::kSpareSuffix;
}

bool is_intact(const char* name, const Result<std::string>& text) {
  if (!text) return false;
  return Bytes(name) == layout::kIdentity ? is_intact_identity(*text)
                                          : wire::checked_content(*text, name).ok();
}

}  // namespace

Result<std::string> read_node_file(const std::string& data_dir, const char* name) {
  const std::string path = layout::path(data_dir, name);
  Result<std::string> text = read_whole_file(path);
  if (is_intact(name, text)) return text;
  Result<std::string> spare = read_whole_file(layout::path(data_dir, spare_of(name)));
  if (is_intact(name, spare)) return spare;
  if (layout::lacks(data_dir, name)) return Status(Code::kNotFound, path + " is missing");
  return text;
}

Status write_node_file(const std::string& data_dir, const char* name, const std::string& text) {
  Status status = remove_durable_file(data_dir, spare_of(name));
  if (status.ok()) status = write_durable_file(data_dir, name, text);
  return status.ok() ? write_durable_file(data_dir, spare_of(name), text) : status;
}

Status mend_node_files(const std::string& data_dir) {
  for (const char* name : kNodeFiles) {
    const Result<std::string> text = read_node_file(data_dir, name);
    if (!is_intact(name, text)) continue;
    for (const std::string& copy : {std::string(name), spare_of(name)}) {
      const std::string path = layout::path(data_dir, copy);
      if (const Result<std::string> found = read_whole_file(path); found && *found == *text)
        continue;
      if (copy == name) KVS_LOG(kError, "repair", "{} is damaged: restoring its spare", path);
      if (Status s = write_durable_file(data_dir, copy, *text); !s.ok()) return s;
    }
  }
  return Status();
}

Status copy_node_files(const std::string& data_dir, const std::string& to) {
  for (const char* name : kNodeFiles) {
    const Result<std::string> text = read_node_file(data_dir, name);
    if (text.status().code() == Code::kNotFound) continue;
    if (Status s = text ? write_durable_file(to, name, *text) : text.status(); !s.ok()) return s;
  }
  return Status();
}

}  // namespace kvstore
