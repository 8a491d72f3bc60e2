# The shell in which page.py runs a page.  README.md describes the functions for hidden blocks.
# shellcheck shell=bash disable=SC1090
set -eE -o pipefail
trap 'echo "line $LINENO: exit code $?: $BASH_COMMAND" >&2' ERR

# All addresses from 10.0.0.1 to 10.0.0.254 belong to this machine.
ip link set lo up
ip address add 10.0.0.1/24 dev lo

_run() { source "$1"; }

_run_fails() {
  local status
  set +e
  (
    set -e
    source "$1"
  )
  status=$?
  set -e
  ((status != 0)) || { echo "the block succeeded, but it must fail" && exit 1; }
}

# Job control gives the block its own process group, as another terminal would.
_terminals=()
_run_background() {
  set -m
  (source "$1") &
  set +m
  _terminals+=($!)
  disown
}

# An HTTP error fails the page.  curl accepts only one of the two options.
curl() {
  local fail=(--fail-with-body)
  [[ ! " $* " =~ \ (-[a-zA-Z]*f[a-zA-Z]*|--fail)\  ]] || fail=()
  command curl --no-progress-meter "${fail[@]}" "$@"
}

scripts/run-cluster() { "$KVS_SOURCE/scripts/run-cluster" --no-build --dir data/cluster "$@"; }

retry() {
  local deadline=$((SECONDS + KVS_PATIENCE))
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || { "$@" && break || return; }
    sleep 0.1
  done
}

prints() {
  local output
  output=$("${@:2}" 2>&1) || true
  echo "$output"
  grep -Eq -- "$1" <<<"$output"
}

_has_ended() { ! kill -0 -- "$1" 2>/dev/null; }

ctrl_c() {
  local group=-${_terminals[-1]}
  unset '_terminals[-1]'
  kill -INT -- "$group"
  retry _has_ended "$group"
}

declare -A _nodes
start_node() {
  kvstore-server --node-id "node$1" --bind-address "127.0.0.1:700$1" --http-port "808$1" \
    --data-dir "d$1" "${@:2}" 2>>"node$1.log" &
  _nodes[$1]=$!
  disown
}

stop_node() {
  kill "-${2:-TERM}" "${_nodes[$1]}"
  retry _has_ended "${_nodes[$1]}"
}

wait_ready() {
  local number
  for number; do retry curl "http://127.0.0.1:808$number/readyz"; done
}

start_cluster() {
  local number members=node1=127.0.0.1:7001,node2=127.0.0.1:7002,node3=127.0.0.1:7003
  for number in 1 2 3; do start_node $number --initial-members $members "$@"; done
  wait_ready 1 2 3
}
