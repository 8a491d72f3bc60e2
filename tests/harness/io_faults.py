"""Injects faults into the file calls of a node.  See ../support/io_faults/README.md."""
import ctypes
import mmap

from .environment import BUILD

_32, _64 = ctypes.c_int32, ctypes.c_int64


class Control(ctypes.Structure):
    """The struct of control.h."""

    _fields_ = list(dict(
        path_part=ctypes.c_char * 256, write_errno=_32, sync_errno=_32, write_failures_left=_64,
        sync_failures_left=_64, write_delay_us=_32, sync_delay_us=_32, stalled=_32, syncs_until_kill=_64,
        pretend_sync=_32, short_writes=_32, wall_offset_ns=_64, clock_changes=_32, monotonic_permille=_64,
        base_real_ns=_64, base_shown_ns=_64, counters=_64 * 5, waiting=_32, lookup_delay_ms=_32, lookups=_64,
        read_errno=_32, reads_until_failure=_64, bad_inode=_64, bad_offset=_64, changes_until_kill=_64).items())


def with_io_faults(node):
    """Applies from the node's next start on.  Changes of the result take effect at once."""
    file, library = (node.log_file.with_suffix(suffix) for suffix in (".faults", ".so"))
    library.symlink_to(BUILD.resolve() / "tests/support/io_faults/io-faults.so")  # a name without spaces
    file.write_bytes(bytes(Control()))
    with open(file, "r+b") as opened:
        control = Control.from_buffer(mmap.mmap(opened.fileno(), 0))
    control.path_part = bytes(node.data_dir) + b"/"
    command = node.command
    node.command = lambda: ["env", f"LD_PRELOAD={library}", f"KVS_IO_FAULTS={file}", *command()]
    return control
