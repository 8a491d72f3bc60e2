"""The source tree and the build under test."""
import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("KVS_BUILD", ROOT / "build"))
SANITIZED = bool(os.environ.get("KVS_SANITIZE"))
OVERHEAD = 6 if SANITIZED else 1  # kSanitizerOverhead in tests/support/sanitizer.hpp
TIMEOUT = 30 * OVERHEAD  # seconds
MIB = 1 << 20
CLIENT = BUILD / "bin/kvstore-client"
