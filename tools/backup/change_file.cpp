#include "backup/change_file.hpp"

#include <algorithm>
#include <optional>
#include <vector>

#include <fmt/format.h>
#include <isa-l/igzip_lib.h>
#include <zlib.h>

#include "base/codec.hpp"
#include "seal/sealed_file.hpp"
#include "seal/sha256.hpp"

namespace kvstore::backup {
namespace {

constexpr Bytes kMagic = "KVSCHNG\n";
constexpr uint32_t kFormat = 1, kRulesFormat = 2;
constexpr size_t kStartBytes = kMagic.size() + 4;
constexpr size_t kSizeBytes = 4;
// The largest value that a server can be configured to accept, and the other fields.
constexpr size_t kRecordBytesMax = (size_t{1} << 30) + (1 << 20);

enum RecordType : uint8_t {
  kHeader = 1,
  kPut = 2,
  kDelete = 3,
  kExpiry = 4,
  kTrailer = 5,
  kRules = 6
};

// Points the stream at all of `buffer`.
void set_output(auto* stream, std::string* buffer) {
  stream->next_out = reinterpret_cast<uint8_t*>(buffer->data());
  stream->avail_out = static_cast<uInt>(buffer->size());
}

void set_input(auto* stream, Bytes bytes) {
  stream->next_in = const_cast<uint8_t*>(as_u8(bytes));  // neither library writes to it
  stream->avail_in = static_cast<uInt>(bytes.size());
}

Bytes output_of(const auto& stream, const std::string& buffer) {
  return Bytes(buffer).substr(0, buffer.size() - stream.avail_out);
}

}  // namespace

// ISA-L writes the zlib format several times faster than zlib does.
struct ChangeWriter::State {
  explicit State(ScratchFile scratch) : file(std::move(scratch)) {
    isal_deflate_init(&stream);
    stream.gzip_flag = IGZIP_ZLIB;
    stream.level = 1;
    stream.level_buf = workspace.data();
    stream.level_buf_size = static_cast<uint32_t>(workspace.size());
  }

  Status store(Bytes plaintext) {
    return file.append(encrypter ? encrypter->feed(plaintext) : plaintext);
  }

  Status compress_pending() {
    set_input(&stream, pending);
    do {
      set_output(&stream, &buffer);
      KVS_ASSERT(isal_deflate(&stream) == COMP_OK);
      if (Status s = store(output_of(stream, buffer)); !s.ok()) return s;
    } while (stream.avail_out == 0);
    KVS_ASSERT(stream.avail_in == 0);
    KVS_ASSERT(!stream.end_of_stream || stream.internal_state.state == ZSTATE_END);
    pending.clear();
    return Status();
  }

  // Collects whole pieces, because ISA-L is much slower with small inputs.
  void write(Bytes bytes) {
    while (status.ok() && !bytes.empty()) {
      const Bytes part = bytes.substr(0, kPieceBytes - pending.size());
      pending += part;
      bytes.remove_prefix(part.size());
      if (pending.size() == kPieceBytes) status = compress_pending();
    }
  }

  // The record consists of `fields` and `value`.
  Status add_record(Bytes fields, Bytes value = {}) {
    KVS_ASSERT(fields.size() + value.size() <= kRecordBytesMax);
    std::string size;
    Encoder(&size).u32(static_cast<uint32_t>(fields.size() + value.size()));
    for (const Bytes part : {Bytes(size), fields, value}) {
      hash.add(part);
      write(part);
    }
    return status;
  }

  ScratchFile file;
  std::optional<seal::FileWriter> encrypter;
  isal_zstream stream{};
  std::vector<uint8_t> workspace = std::vector<uint8_t>(ISAL_DEF_LVL1_DEFAULT);
  std::string pending;  // records that are not yet compressed
  std::string buffer = std::string(kPieceBytes, '\0');
  seal::Sha256 hash;
  Status status;  // the first error
  uint64_t first = 0, changes = 0;
};

ChangeWriter::ChangeWriter(ScratchFile file, const std::string& cluster, uint64_t first,
                           seal::KeyPtr key)
    : state_(std::make_unique<State>(std::move(file))) {
  state_->first = first;
  if (key) state_->encrypter.emplace(std::move(key));
  std::string start(kMagic), header;
  Encoder(&start).u32(kRulesFormat);
  state_->status = state_->store(start);
  Encoder encoder(&header);
  encoder.u8(kHeader);
  encoder.bytes(cluster);
  encoder.varint(first);
  state_->status = state_->add_record(header);
}

ChangeWriter::~ChangeWriter() = default;

Status ChangeWriter::add(const Change& change) {
  std::string fields;
  Encoder encoder(&fields);
  encoder.u8(!change.is_delete() ? kPut : change.origin.expired ? kExpiry : kDelete);
  encoder.varint(change.revision);
  encoder.varint(change.origin.time_ms);
  encoder.bytes(change.user);
  encoder.bytes(change.key);
  ++state_->changes;
  if (change.is_delete()) return state_->add_record(fields);
  for (const uint64_t n : {change.create_revision, change.version, change.lease, change.ttl_ms})
    encoder.varint(n);
  return state_->add_record(fields, change.value);
}

Status ChangeWriter::add_rules(const RuleChanges& rules) {
  std::string fields;
  Encoder encoder(&fields);
  encoder.u8(kRules);
  for (const uint64_t n : {rules.begin, rules.end, rules.revision}) encoder.varint(n);
  for (const kv::SystemEvent& event : rules.events) kv::append_feed_record(event, &fields);
  return state_->add_record(fields);
}

Result<ChangeFile> ChangeWriter::finish(uint64_t last, uint64_t time_ms) {
  State& state = *state_;
  std::string trailer;
  Encoder encoder(&trailer);
  encoder.u8(kTrailer);
  for (const uint64_t n : {last, time_ms, state.changes}) encoder.varint(n);
  encoder.bytes(std::exchange(state.hash, seal::Sha256()).finish());
  Status status = state.add_record(trailer);
  state.stream.end_of_stream = 1;
  if (status.ok()) status = state.compress_pending();
  if (status.ok() && state.encrypter) status = state.file.append(state.encrypter->finish());
  if (!status.ok()) return status;
  return ChangeFile{state.first, last, time_ms, state.file.bytes()};
}

const ScratchFile& ChangeWriter::file() const {
  return state_->file;
}

struct ChangeReader::State {
  State(std::string id, const ChangeFile& file, seal::KeyPtr key)
      : cluster(std::move(id)), expected(file), decrypter(std::move(key), kKeyOption) {
    KVS_ASSERT(inflateInit(&stream) == Z_OK);
  }
  ~State() { inflateEnd(&stream); }

  Status take_plaintext(Bytes piece, ChangeSink sink);
  Status take_start(Bytes* piece);
  Status take_records(Bytes piece, ChangeSink sink);
  Status take_record(Bytes record, ChangeSink sink);
  Status take_header(Decoder* in);
  Status take_change(uint8_t type, Decoder* in, ChangeSink sink);
  Status take_rules(Decoder* in);
  Status take_trailer(Decoder* in);

  const std::string cluster;
  const ChangeFile expected;
  seal::FileReader decrypter;
  z_stream stream{};
  std::string start, records, buffer = std::string(kPieceBytes, '\0');
  seal::Sha256 hash;
  bool has_header = false, has_trailer = false, stream_ended = false;
  uint64_t revision = 0, changes = 0;
  bool expects_rules = false;
  RuleChanges rules;
};

Status ChangeReader::State::take_start(Bytes* piece) {
  const Bytes part = piece->substr(0, kStartBytes - start.size());
  start += part;
  piece->remove_prefix(part.size());
  if (start.size() < kStartBytes) return Status();
  Decoder decoder(start);
  if (decoder.raw(kMagic.size()) != kMagic) return corrupt("this is not a change file");
  const uint32_t format = decoder.u32();
  expects_rules = format == kRulesFormat;
  if (format == kFormat || expects_rules) return Status();
  return {Code::kUnsupported,
          fmt::format("format {} is unknown; this program reads formats up to {}", format,
                      kRulesFormat)};
}

Status ChangeReader::State::take_plaintext(Bytes piece, ChangeSink sink) {
  if (Status s = start.size() < kStartBytes ? take_start(&piece) : Status(); !s.ok()) return s;
  set_input(&stream, piece);
  while (!stream_ended) {
    set_output(&stream, &buffer);
    const int result = inflate(&stream, Z_NO_FLUSH);
    if (result == Z_BUF_ERROR) break;  // it needs more input
    stream_ended = result == Z_STREAM_END;
    if (result != Z_OK && !stream_ended) return corrupt("the compressed data is damaged");
    if (Status s = take_records(output_of(stream, buffer), sink); !s.ok()) return s;
  }
  return stream.avail_in == 0 ? Status() : corrupt("there is data after the end of the changes");
}

Status ChangeReader::State::take_records(Bytes piece, ChangeSink sink) {
  records += piece;
  Bytes rest = records;
  while (rest.size() >= kSizeBytes) {
    const size_t size = Decoder(rest).u32();
    if (size > kRecordBytesMax) return corrupt(fmt::format("a record claims {} bytes", size));
    // Do not collect a gigabyte of zeros first.
    if (rest.size() > kSizeBytes && rest[kSizeBytes] == 0)
      return corrupt("unexpected record of type 0");
    if (rest.size() < kSizeBytes + size) break;
    if (Status s = take_record(rest.substr(kSizeBytes, size), sink); !s.ok()) return s;
    if (!has_trailer) hash.add(rest.substr(0, kSizeBytes + size));
    rest.remove_prefix(kSizeBytes + size);
  }
  records.erase(0, records.size() - rest.size());
  return Status();
}

Status ChangeReader::State::take_record(Bytes record, ChangeSink sink) {
  Decoder in(record);
  const uint8_t type = in.u8();
  if (has_trailer || type < kHeader || type > (expects_rules ? kRules : kTrailer) ||
      (type == kHeader) == has_header) {
    return corrupt(fmt::format("unexpected record of type {}", type));
  }
  if (type == kHeader) return take_header(&in);
  if (type == kRules) return take_rules(&in);
  return type == kTrailer ? take_trailer(&in) : take_change(type, &in, sink);
}

Status ChangeReader::State::take_header(Decoder* in) {
  has_header = true;
  const Bytes id = in->bytes();
  revision = in->varint();
  if (!in->done() || !is_cluster_id(id)) return corrupt("the header is damaged");
  if (id != cluster) return corrupt(fmt::format("the file belongs to cluster {}", id));
  if (revision == expected.first) return Status();
  return corrupt(fmt::format("the file was renamed: it begins at revision {}", revision));
}

Status ChangeReader::State::take_change(uint8_t type, Decoder* in, ChangeSink sink) {
  Change change;
  change.origin.expired = type == kExpiry;
  change.revision = in->varint();
  change.origin.time_ms = in->varint();
  change.user = in->bytes();
  change.key = in->bytes();
  if (type == kPut) {
    for (uint64_t* n : {&change.create_revision, &change.version, &change.lease, &change.ttl_ms})
      *n = in->varint();
    change.value = in->raw(in->remaining());
  }
  if (!in->done() || change.key.empty()) return corrupt("a change is damaged");
  if (change.revision < revision || change.revision > expected.last) {
    return corrupt(fmt::format(
        "revision {} is out of order, or does not match the name of the file", change.revision));
  }
  revision = change.revision;
  ++changes;
  return sink(change);
}

Status ChangeReader::State::take_rules(Decoder* in) {
  expects_rules = false;
  for (uint64_t* n : {&rules.begin, &rules.end, &rules.revision}) *n = in->varint();
  const Status added = rules.add_events(in->raw(in->remaining()));
  return in->ok() && added.ok() ? Status() : corrupt("the changes of the rules are damaged");
}

Status ChangeReader::State::take_trailer(Decoder* in) {
  has_trailer = true;
  ChangeFile own = expected;
  own.last = in->varint();
  own.time_ms = in->varint();
  const uint64_t count = in->varint();
  if (in->bytes() != hash.finish() || count != changes || !in->done()) {
    return corrupt("the hash does not match the changes");
  }
  if (own.last == expected.last && own.time_ms == expected.time_ms) return Status();
  return corrupt("the file was renamed: its name was " + own.name());
}

ChangeReader::ChangeReader(std::string cluster, const ChangeFile& expected, seal::KeyPtr key)
    : state_(std::make_unique<State>(std::move(cluster), expected, std::move(key))) {}

ChangeReader::~ChangeReader() = default;

Status ChangeReader::feed(Bytes piece, ChangeSink sink) {
  return state_->decrypter.feed(piece,
                                [&](Bytes text) { return state_->take_plaintext(text, sink); });
}

Status ChangeReader::finish(ChangeSink sink) {
  State& state = *state_;
  Status status =
      state.decrypter.finish([&](Bytes text) { return state.take_plaintext(text, sink); });
  if (!status.ok() || (state.has_trailer && state.stream_ended && state.records.empty()))
    return status;
  return corrupt("the file is truncated");
}

const RuleChanges& ChangeReader::rules() const {
  return state_->rules;
}

}  // namespace kvstore::backup
