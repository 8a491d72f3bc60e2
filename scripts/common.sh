# Sourced by the other scripts. Sets KVS_ROOT to the repository root.
# shellcheck shell=bash
KVS_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# The script name shown in messages.
KVS_SCRIPT=scripts/$(basename "$0")

say() { printf '%s\n' "$*"; }
complain() { printf '%s: %s\n' "$KVS_SCRIPT" "$*" >&2; }
# die CODE MESSAGE...
die() {
  local code=$1
  shift
  complain "$@"
  exit "$code"
}

# Prints the build directory of a preset.
build_dir() {
  if [[ $1 == release ]]; then
    printf '%s/build\n' "$KVS_ROOT"
  else
    printf '%s/build-%s\n' "$KVS_ROOT" "$1"
  fi
}
