// Tells jemalloc to release unused memory from background threads, even while the node is idle.
// By default, it would release blocks above 8 MiB at once, although each flush needs them again.
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf = "background_thread:true,oversize_threshold:0";
}
