/* A durable kvstore.log/1 in C11, with nothing but the ABI headers.
 *
 * The log is one file of checksummed records.  Every change appends a record, and open() replays
 * them.  Memory holds only the term and the file offset of each entry. */
#define _POSIX_C_SOURCE 200809L
#include <kvstore/abi/log.h>
#include <kvstore/abi/plugin.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A file begins with HARD_STATE and BASE. */
enum { HARD_STATE = 1, BASE, TRUNCATE, ENTRY };

typedef struct record {
  uint64_t checksum; /* of the other members and the data */
  uint32_t type;
  uint32_t len; /* of the data that follows */
  union {
    kvs_hard_state hard;
    struct {
      kvs_log_id id; /* TRUNCATE: the index of the first entry to remove */
      uint32_t kind, crc32c;
    };
  };
} record;

typedef struct slot {
  uint64_t term;
  off_t offset;
} slot;

struct kvs_log {
  pthread_mutex_t mutex; /* guards everything */
  kvs_error failure;     /* once its code is set, the log is poisoned and every call returns it */
  char* path;            /* of the directory */
  int dir, file;
  off_t size;
  kvs_hard_state hard;
  kvs_log_id base;
  slot* slots; /* entries base.index + 1 ... */
  size_t count, capacity;
  uint8_t* data; /* of the record that was loaded last */
};

/* ---- errors ---- */

__attribute__((format(printf, 3, 4))) static kvs_status fail(kvs_error* err, kvs_status code,
                                                             const char* format, ...) {
  if (err == NULL || err->struct_size < sizeof *err) return code;
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(err->message, sizeof err->message, format, arguments);
  va_end(arguments);
  return err->code = code;
}

/* Poisons the log with errno, and returns false.  Functions that return bool fail this way. */
static bool poison(kvs_log* l, const char* action) {
  const int cause = errno;
  kvs_status code = KVS_E_IO;
  if (cause == ENOSPC || cause == EDQUOT) code = KVS_E_NO_SPACE;
  if (cause == ENOMEM) code = KVS_E_NO_MEMORY;
  if (cause == ENOENT) code = KVS_E_NOT_FOUND;
  fail(&l->failure, code, "cannot %s the log in %s: %s", action, l->path, strerror(cause));
  l->failure.sys_errno = cause;
  return false;
}

static bool corrupt(kvs_log* l, off_t offset) {
  fail(&l->failure, KVS_E_CORRUPT, "%s/log is damaged at offset %jd", l->path, (intmax_t)offset);
  return false;
}

/* Returns false if the log is poisoned.  Call unlock() in either case. */
static bool lock(kvs_log* l) {
  pthread_mutex_lock(&l->mutex);
  return l->failure.code == KVS_OK;
}

/* Returns `status`, or the failure that poisoned the log. */
static kvs_status unlock(kvs_log* l, kvs_status status, kvs_error* err) {
  if (l->failure.code != KVS_OK) {
    status = fail(err, l->failure.code, "%s", l->failure.message);
    if (err != NULL && err->struct_size >= sizeof *err) err->sys_errno = l->failure.sys_errno;
  }
  pthread_mutex_unlock(&l->mutex);
  return status;
}

/* ---- the log in memory ---- */

static uint64_t last_index(const kvs_log* l) {
  return l->base.index + l->count;
}

static uint64_t term_at(const kvs_log* l, uint64_t index) {
  return index == l->base.index ? l->base.term : l->slots[index - l->base.index - 1].term;
}

/* Applies the record at offset l->size, and moves that offset past it. */
static bool apply(kvs_log* l, const record* r) {
  if (r->type == HARD_STATE) l->hard = r->hard;
  if (r->type == BASE) l->base = r->id;
  if (r->type == TRUNCATE) l->count = r->id.index - l->base.index - 1;
  if (r->type == ENTRY) {
    if (l->count == l->capacity) {
      slot* slots = realloc(l->slots, (l->capacity * 2 + 64) * sizeof *slots);
      if (slots == NULL) return poison(l, "index");
      l->slots = slots;
      l->capacity = l->capacity * 2 + 64;
    }
    l->slots[l->count++] = (slot){r->id.term, l->size};
  }
  l->size += (off_t)(sizeof *r + r->len);
  return true;
}

/* ---- the file ---- */

/* FNV-1a. */
static uint64_t checksum(const record* r, const uint8_t* data) {
  const uint64_t prime = 0x100000001B3u;
  uint64_t hash = 0xCBF29CE484222325u;
  for (size_t i = sizeof r->checksum; i < sizeof *r; ++i)
    hash = (hash ^ ((const uint8_t*)r)[i]) * prime;
  for (size_t i = 0; i < r->len; ++i) hash = (hash ^ data[i]) * prime;
  return hash;
}

static bool write_all(kvs_log* l, const void* bytes, size_t len) {
  for (size_t done = 0; done < len;) {
    const ssize_t n = write(l->file, (const char*)bytes + done, len - done);
    if (n < 0 && errno != EINTR) return poison(l, "write");
    if (n > 0) done += (size_t)n;
  }
  return true;
}

/* Also returns false at the end of the file, which does not poison the log. */
static bool read_all(kvs_log* l, int file, void* bytes, size_t len, off_t offset) {
  for (size_t done = 0; done < len;) {
    const ssize_t n = pread(file, (char*)bytes + done, len - done, offset + (off_t)done);
    if (n == 0) return false;
    if (n < 0 && errno != EINTR) return poison(l, "read");
    if (n > 0) done += (size_t)n;
  }
  return true;
}

static bool sync_file(kvs_log* l) {
  return fdatasync(l->file) == 0 || poison(l, "sync");
}

static bool append(kvs_log* l, record r, const uint8_t* data) {
  r.checksum = checksum(&r, data);
  return write_all(l, &r, sizeof r) && write_all(l, data, r.len) && apply(l, &r);
}

/* Reads a record into *r and l->data.  An invalid one returns false without poisoning the log. */
static bool try_load(kvs_log* l, int file, off_t offset, record* r) {
  if (!read_all(l, file, r, sizeof *r, offset) || r->len > KVS_LOG_ENTRY_BYTES_MAX) return false;
  free(l->data);
  l->data = malloc(r->len + 1u);
  if (l->data == NULL) return poison(l, "read");
  return read_all(l, file, l->data, r->len, offset + (off_t)sizeof *r) &&
         r->checksum == checksum(r, l->data);
}

/* Reads a record that must be valid. */
static bool load(kvs_log* l, int file, off_t offset, record* r) {
  return try_load(l, file, offset, r) || (l->failure.code == KVS_OK && corrupt(l, offset));
}

/* Applies the records up to the first invalid one, which a crash has left incomplete. */
static bool replay(kvs_log* l) {
  l->file = openat(l->dir, "log", O_RDONLY | O_CLOEXEC);
  if (l->file < 0) return poison(l, "open");
  record r;
  for (int i = 0; i < 2; ++i) { /* HARD_STATE and BASE were synced before the file got its name */
    if (!load(l, l->file, l->size, &r) || !apply(l, &r)) return false;
  }
  while (try_load(l, l->file, l->size, &r) && apply(l, &r)) continue;
  return l->failure.code == KVS_OK;
}

/* Atomically and durably replaces the file with one that has only the current content. */
static bool rewrite(kvs_log* l) {
  const int file = openat(l->dir, "log.new", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  if (file < 0) return poison(l, "rewrite");
  const int old_file = l->file;
  const size_t count = l->count;
  l->file = file;
  l->size = 0;
  l->count = 0;
  bool ok = append(l, (record){.type = HARD_STATE, .hard = l->hard}, NULL) &&
            append(l, (record){.type = BASE, .id = l->base}, NULL);
  for (size_t i = 0; ok && i < count; ++i) {
    record r;
    ok = load(l, old_file, l->slots[i].offset, &r) && append(l, r, l->data);
  }
  if (old_file >= 0) close(old_file);
  if (!ok || !sync_file(l)) return false;
  if (renameat(l->dir, "log.new", l->dir, "log") != 0) return poison(l, "rename");
  return fsync(l->dir) == 0 || poison(l, "sync");
}

/* ---- kvstore.log/1 ---- */

static void log_close(kvs_log* l) {
  if (l->file >= 0) close(l->file);
  if (l->dir >= 0) close(l->dir);
  pthread_mutex_destroy(&l->mutex);
  free(l->data);
  free(l->slots);
  free(l->path);
  free(l);
}

static kvs_status log_open(const kvs_host* host, const kvs_storage_options* opt, kvs_log** out,
                           kvs_error* err) {
  (void)host;
  if ((opt->flags & ~(uint32_t)KVS_STORAGE_CREATE) != 0) {
    return fail(err, KVS_E_UNSUPPORTED, "open: unknown flags in %#x", opt->flags);
  }
  kvs_log* l = malloc(sizeof *l);
  char* path = strndup((const char*)opt->data_dir.data, opt->data_dir.len);
  if (l == NULL || path == NULL) {
    free(l);
    free(path);
    return fail(err, KVS_E_NO_MEMORY, "out of memory");
  }
  *l = (kvs_log){.failure.struct_size = sizeof(kvs_error), .path = path, .file = -1};
  pthread_mutex_init(&l->mutex, NULL);

  lock(l);
  l->dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (l->dir < 0) {
    poison(l, "open");
  } else if ((opt->flags & KVS_STORAGE_CREATE) != 0 || replay(l)) {
    rewrite(l); /* drops a torn tail, and makes durable what an earlier process did not sync */
  }
  const kvs_status status = unlock(l, KVS_OK, err);
  if (status == KVS_OK) {
    *out = l;
  } else {
    log_close(l);
  }
  return status;
}

static kvs_status check_write(const kvs_log* l, const kvs_log_write* w, kvs_error* err) {
  if ((w->flags & ~(uint32_t)(KVS_LOG_SYNC | KVS_LOG_SET_HARD_STATE | KVS_LOG_TRUNCATE)) != 0) {
    return fail(err, KVS_E_UNSUPPORTED, "write: unknown flags in %#x", w->flags);
  }
  const uint64_t kept = (w->flags & KVS_LOG_TRUNCATE) != 0 ? w->truncate_from - 1 : last_index(l);
  if (kept < l->base.index || kept > last_index(l)) {
    return fail(err, KVS_E_INVALID, "truncate_from %" PRIu64 " is outside the log", kept + 1);
  }
  kvs_log_id last = {term_at(l, kept), kept};
  for (uint64_t i = 0; i < w->entry_count; ++i) {
    const kvs_log_id id = w->entries[i].id;
    if (id.index != last.index + 1 || id.term < last.term) {
      return fail(err, KVS_E_INVALID, "entry %" PRIu64 " does not follow the last one", id.index);
    }
    last = id;
  }
  return KVS_OK;
}

static bool append_write(kvs_log* l, const kvs_log_write* w) {
  const record hard = {.type = HARD_STATE, .hard = w->hard};
  const record cut = {.type = TRUNCATE, .id.index = w->truncate_from};
  if ((w->flags & KVS_LOG_SET_HARD_STATE) != 0 && !append(l, hard, NULL)) return false;
  if ((w->flags & KVS_LOG_TRUNCATE) != 0 && !append(l, cut, NULL)) return false;
  for (uint64_t i = 0; i < w->entry_count; ++i) {
    const kvs_entry* e = &w->entries[i];
    const record r = {.type = ENTRY,
                      .len = (uint32_t)e->data.len,
                      .id = e->id,
                      .kind = e->kind,
                      .crc32c = e->crc32c};
    if (!append(l, r, e->data.data)) return false;
  }
  return (w->flags & KVS_LOG_SYNC) == 0 || sync_file(l);
}

static kvs_status log_write(kvs_log* l, const kvs_log_write* w, kvs_error* err) {
  if (!lock(l)) return unlock(l, KVS_OK, err);
  const kvs_status status = check_write(l, w, err);
  if (status == KVS_OK) append_write(l, w);
  return unlock(l, status, err);
}

static kvs_status log_compact(kvs_log* l, const kvs_log_id* upto, kvs_error* err) {
  if (!lock(l) || upto->index <= l->base.index) return unlock(l, KVS_OK, err);
  if (upto->index > last_index(l) || term_at(l, upto->index) != upto->term) {
    fail(err, KVS_E_INVALID, "no entry %" PRIu64 " with term %" PRIu64, upto->index, upto->term);
    return unlock(l, KVS_E_INVALID, err);
  }
  const size_t dropped = upto->index - l->base.index;
  l->count -= dropped;
  l->base = *upto;
  memmove(l->slots, l->slots + dropped, l->count * sizeof *l->slots);
  /* A compaction need not be durable, so the file stays until half of it is garbage. */
  if (l->count == 0 || l->slots[0].offset > l->size / 2) rewrite(l);
  return unlock(l, KVS_OK, err);
}

static kvs_status log_reset(kvs_log* l, const kvs_log_id* base, kvs_error* err) {
  if (lock(l)) {
    l->base = *base;
    l->count = 0;
    rewrite(l);
  }
  return unlock(l, KVS_OK, err);
}

static kvs_status log_state(kvs_log* l, kvs_log_state* out, kvs_error* err) {
  if (lock(l)) {
    const kvs_log_id last = {term_at(l, last_index(l)), last_index(l)};
    const kvs_log_state state = {
        .struct_size = out->struct_size, .hard = l->hard, .base = l->base, .last = last};
    memcpy(out, &state, out->struct_size < sizeof state ? out->struct_size : sizeof state);
  }
  return unlock(l, KVS_OK, err);
}

static kvs_status log_read(kvs_log* l, uint64_t first, uint64_t max_count, uint64_t max_bytes,
                           kvs_entry_sink sink, void* ctx, kvs_error* err) {
  if (!lock(l) || first <= l->base.index) return unlock(l, KVS_E_COMPACTED, err);
  if (first > last_index(l)) return unlock(l, KVS_E_END, err);
  kvs_status status = KVS_OK;
  uint64_t bytes = 0;
  for (uint64_t n = 0; status == KVS_OK && n < max_count && n <= last_index(l) - first; ++n) {
    record r;
    if (!load(l, l->file, l->slots[first + n - l->base.index - 1].offset, &r)) break;
    bytes += r.len;
    if (n > 0 && bytes > max_bytes) break;
    status = sink(ctx, &(kvs_entry){r.id, r.kind, r.crc32c, {l->data, r.len}});
  }
  return unlock(l, status, err);
}

static kvs_status log_term(kvs_log* l, uint64_t index, uint64_t* term, kvs_error* err) {
  if (!lock(l) || index < l->base.index) return unlock(l, KVS_E_COMPACTED, err);
  if (index > last_index(l)) return unlock(l, KVS_E_END, err);
  *term = term_at(l, index);
  return unlock(l, KVS_OK, err);
}

static kvs_status log_stats(kvs_log* l, kvs_slice_sink json, void* ctx) {
  (void)l;
  return json(ctx, &(kvs_slice){(const uint8_t*)"{}", 2});
}

static const void* log_get_extension(kvs_log* l, const char* id) {
  (void)l;
  (void)id;
  return NULL;
}

static const kvs_log_api log_api = {
    .struct_size = sizeof log_api,
    .format = {.current = 1, .oldest = 1},
    .open = log_open,
    .close = log_close,
    .get_extension = log_get_extension,
    .write = log_write,
    .compact = log_compact,
    .reset = log_reset,
    .state = log_state,
    .read = log_read,
    .term = log_term,
    .stats = log_stats,
};

/* ---- the plugin ---- */

static kvs_status plugin_load(const kvs_host* host, kvs_error* err) {
  (void)host;
  (void)err;
  return KVS_OK;
}

static void plugin_unload(void) {}

static const void* plugin_get_interface(const char* id) {
  return strcmp(id, KVS_LOG_ID) == 0 ? &log_api : NULL;
}

static const kvs_interface_ref interfaces[] = {{KVS_LOG_ID, 0, 0}};

static const kvs_plugin_manifest manifest = {
    .struct_size = sizeof manifest,
    .magic = KVS_PLUGIN_MAGIC,
    .abi_major = KVS_ABI_MAJOR,
    .abi_minor = KVS_ABI_MINOR,
    .pointer_bits = sizeof(void*) * 8,
    .little_endian = __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
    .id = "example.log-minimal",
    .version = "1.0.0",
    .summary = "Log in one append-only file",
    .build = "C11, " __VERSION__,
    .config_schema = "{\"type\": \"object\", \"additionalProperties\": false}",
    .interfaces = interfaces,
    .interface_count = 1,
    .load = plugin_load,
    .unload = plugin_unload,
    .get_interface = plugin_get_interface,
};

KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) {
  return &manifest;
}
