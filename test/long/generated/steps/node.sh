# shellcheck shell=bash
# Restarts the calling script in namespaces of its own, in an empty directory, and starts a node there.
# Every process, port and mount ends with the script. PROA names the executable.
set -u
if [ $$ != 1 ]; then
  scratch=$(mktemp -d)
  mapfile -t engine < <(env | grep ^BUN_JSC_)
  env -i PATH="$PATH" HOME="$scratch" TMPDIR="$scratch" PROA="$(realpath "${PROA:-dist/proa}")" \
    TEST_PROA_CRASH_ON_INTERNAL_ERROR=1 AWS_EC2_METADATA_DISABLED=true "${engine[@]}" \
    unshare --net --mount-proc --pid --fork --kill-child bash "$0" </dev/null
  status=$?
  rmdir "$scratch"
  exit $status
fi
ip link set lo up && mount -t tmpfs -o mode=755 none "$HOME" && cd "$HOME" || exit 2
exec 2>>shell.log
umask 022
mkfifo never
export PROA_ENDPOINTS=127.0.0.1:5001
identity=(--id 1 --servers "1,127.0.0.1:4001" --data data)

fail() {
  echo "line ${BASH_LINENO[-2]}: $*"
  find . -maxdepth 1 -name '*.log' ! -empty -exec tail -v -n 3 {} + | cut -c 1-300
  exit 1
}

# await CONDITION...: a condition may explain itself in `problem`. The limit counts only the polls at which neither the
# node nor the watch was running or waiting for the CPU, so a slow machine does not reach it.
await() {
  local polls=0 idle=0 problem=
  until "$@"; do
    is_busy "$node" || is_busy "${watch:-$node}" || idle=$((idle + 1))
    ((idle < 100 && ++polls < 1000)) || fail "gave up waiting for $*: $problem"
    read -rt "0.$((polls < 10 ? 1 : 3))" <>never # sleeps without a process
  done
}

is_busy() {
  local state
  [ -e "/proc/$1" ] && read -r _ _ state _ <"/proc/$1/stat" && [[ $state = [RD] ]]
}

# same WHAT ACTUAL EXPECTED
same() {
  [ "$2" = "$3" ] || fail "$1: expected ${3@Q}, but got ${2@Q}"
}

proa() {
  "$PROA" --timeout 2m "$@"
}

# http PATH [OPTION...]
http() {
  curl -sf -H 'X-Proa-Timeout-Ms: 60000' "http://$PROA_ENDPOINTS/v1/$1" "${@:2}"
}

start_node() {
  "$PROA" node start "${identity[@]}" --memory small >>node.log 2>&1 &
  node=$!
  await eval '{ : <>/dev/tcp/127.0.0.1/5001; } 2>/dev/null'
  await http 'kv?prefix=none' -o /dev/null
}

# stop_node SIGNAL
stop_node() {
  kill "-$1" "$node"
  wait "$node" || true
}

start_node
