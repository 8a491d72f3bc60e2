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

# These two print the script's own function usage, and exit.
show_help() {
  usage
  exit 0
}
fail_with_usage() {
  usage >&2
  exit 2
}

# Prints the build directory of a preset.
build_dir() {
  if [[ $1 == release ]]; then
    printf '%s/build\n' "$KVS_ROOT"
  else
    printf '%s/build-%s\n' "$KVS_ROOT" "$1"
  fi
}

# Prints the directory for downloads and results that all clones share.
cache_dir() { say "${XDG_CACHE_HOME:-$HOME/.cache}/kvstore"; }

check_architecture() {
  [[ -n $1 ]] || die 2 "the architecture is missing: use amd64 or arm64"
  [[ $1 == amd64 || $1 == arm64 ]] || die 2 "invalid architecture '$1': use amd64 or arm64"
}

# Prints the program that runs the programs of an architecture on another.
emulator_of() { if [[ $1 == amd64 ]]; then say qemu-x86_64-static; else say qemu-aarch64-static; fi; }

# Sets the time of all files in the packages and the image to the date of the changelog.
set_source_date() {
  : "${SOURCE_DATE_EPOCH:=$(dpkg-parsechangelog -l "$KVS_ROOT/deploy/debian/changelog" -S Timestamp)}"
  # Files from the future disturb tar and build tools.
  if ((SOURCE_DATE_EPOCH > EPOCHSECONDS)); then SOURCE_DATE_EPOCH=$((EPOCHSECONDS / 86400 * 86400)); fi
  export SOURCE_DATE_EPOCH
}

has_apt() { command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; }

# Prints the code name of this machine's Debian release, such as bookworm.
this_debian() { sed -n 's/^VERSION_CODENAME=//p' /etc/os-release; }

# debian_sources CODENAME: prints this machine's Debian mirrors as lines of a sources.list for that release.
debian_sources() {
  local suffixes='-updates|-security'
  [[ $1 != sid ]] || suffixes=''
  # shellcheck disable=SC2016
  apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) main' 'Created-By: Packages' 'Origin: Debian' 'Component: main' |
    sed -En "s/ $(this_debian)($suffixes)? / $1\1 /p" | sort -u
}

# bootstrap_debian CODENAME DIR [mmdebstrap options]: creates a root file system of that release in DIR,
# with this machine's mirrors and proxy. Needs root.
bootstrap_debian() {
  local release=$1 dir=$2 attempt log sources options
  shift 2
  mapfile -t sources < <(debian_sources "$release")
  options=$(apt-config dump | grep -iE '^Acquire::(https?::|Check-)' || true)
  for attempt in 1 2 3; do
    rm -rf --one-file-system "$dir"
    # In its own mount namespace, an interrupted mmdebstrap leaves nothing mounted.
    log=$(unshare --mount mmdebstrap --mode=root --aptopt="$options"'
      Acquire::Retries "5"; Acquire::Languages "none";' "$@" "$release" "$dir" "${sources[@]}" 2>&1 </dev/null) && return
    complain "attempt $attempt of mmdebstrap failed: $(tail -n 20 <<<"$log")"
  done
  die 1 "cannot create the root file system; check that 'apt-get update' works"
}
