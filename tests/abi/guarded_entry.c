/* The entry point of a log plugin that is as strict as its ABI version allows.  It wraps the entry
 * point of an example.
 * - An inaccessible page follows the manifest, the list of interfaces and the table, so a host that
 *   reads past their ends crashes.
 * - load() and open() refuse a host of another major version, and in 0.x of another minor one. */
#include <kvstore/abi/log.h>
#include <kvstore/abi/plugin.h>

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

const kvs_plugin_manifest* unguarded_entry(void);

static kvs_plugin_manifest* manifest;
static kvs_log_api* table;

static void* guarded_copy(const void* from, size_t bytes) {
  const size_t page = (size_t)sysconf(_SC_PAGESIZE);
  char* pages = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (pages == MAP_FAILED || mprotect(pages + page, page, PROT_NONE) != 0) abort();
  return memcpy(pages + page - bytes, from, bytes);
}

static const kvs_log_api* unguarded_table(void) {
  return unguarded_entry()->get_interface(KVS_LOG_ID);
}

static int is_supported(const kvs_host* host) {
  return host->abi_major == KVS_ABI_MAJOR &&
         (KVS_ABI_MAJOR > 0 || host->abi_minor == KVS_ABI_MINOR);
}

static kvs_status load(const kvs_host* host, kvs_error* err) {
  return is_supported(host) ? unguarded_entry()->load(host, err) : KVS_E_INCOMPATIBLE;
}

static kvs_status open_log(const kvs_host* host, const kvs_storage_options* options, kvs_log** out,
                           kvs_error* err) {
  return is_supported(host) ? unguarded_table()->open(host, options, out, err) : KVS_E_INCOMPATIBLE;
}

static const void* get_interface(const char* id) {
  return strcmp(id, KVS_LOG_ID) == 0 ? table : NULL;
}

KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) {
  if (manifest != NULL) return manifest;
  table = guarded_copy(unguarded_table(), sizeof *table);
  table->open = open_log;
  manifest = guarded_copy(unguarded_entry(), sizeof *manifest);
  manifest->interfaces = guarded_copy(manifest->interfaces, sizeof(kvs_interface_ref));
  manifest->load = load;
  manifest->get_interface = get_interface;
  return manifest;
}
