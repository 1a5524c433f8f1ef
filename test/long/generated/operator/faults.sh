# What goes wrong with the files of $host.

# apply_fault KIND [PATTERN [NUMBER]]: the pattern is relative to the data directory, and the number selects one match.
apply_fault() {
  local kind=$1 pattern=${2-.} number=${3-0} disk=/srv/$host/disk
  local files=("${data[$host]}"/$pattern)
  is_disturbed=1
  trouble[$host]=
  case $kind in
    full) fill_disk "$pattern"; return ;;
    no_inodes) shell "seq -f $disk/filler%g 1000 | xargs touch 2>/dev/null"; return ;;
    read_only) shell "mount -o remount,bind,ro $disk"; return ;;
    outdated) put_back "$pattern"; return ;;
  esac
  ((${#files[@]} > 0)) || return 0
  local file=$(realpath -m "${files[number % ${#files[@]}]}")
  [[ -e $file ]] || return 0
  local middle=$(($(stat -c %s "$file") / 2))
  [[ $file != *-wal ]] || middle=$(($(tr -d '\0' <"$file" | wc -c) / 2)) # the file is preallocated
  [[ ! $file =~ security.json|node.toml && $pattern != . ]] || forget_settings
  case $kind in
    missing) shell "rm -r $file" ;;
    foreign) shell "chown -R root: $file" ;;
    unreadable) shell "chmod 0 $file" ;;
    unwritable) shell "chmod a-w $file" ;;
    empty) shell "find $file -type f -exec truncate -s 0 {} +" ;;
    truncated) [[ -d $file ]] || shell "truncate -s $middle $file" ;;
    overwritten) [[ -d $file ]] || shell "printf '\\1\\2\\3\\4' | dd of=$file bs=1 seek=$middle conv=notrunc status=none" ;;
    *) fail "unknown fault $kind" ;;
  esac
} 2>/dev/null

# Leaves this many KiB free. The disk shrinks first, so that the filler needs little memory.
fill_disk() {
  local disk=/srv/$host/disk
  rm -f "$disk/filler"
  mount -o remount,size=$(($(df -k --output=used "$disk" | tail -n 1) + 8192))k "$disk"
  shell "fallocate -l $((8192 - $1))KiB $disk/filler"
}

free_disk() {
  local disk=/srv/$host/disk
  [[ ! -w $disk || -n $(echo "$disk"/filler*) ]] || return 0
  shell "mount -o remount,rw,size=1g $disk; rm -f $disk/filler*"
}

# A copy of a running node mixes files of different times.
put_back() {
  [[ -d /srv/$host/copy && -d ${data[$host]} ]] || return 0
  forget_settings
  shell "rm -rf ${data[$host]}/$1; cp -a /srv/$host/copy/$1 ${data[$host]}"
}

# Raft tolerates the loss of acknowledged entries only while a majority still has them (troubleshooting.md, "Rolled-back disks").
prepare_damage() {
  if ((${#members[@]} > 1)) && [[ -n $has_missed_writes || ${damaged_host:-$host} != "$host" ]]; then heal; fi
  is_member "$host" || host=${members[0]}
  damaged_host=$host
}

# Runs a command on the stopped cluster, and then puts the host's files back. This is much cheaper than a repair.
with_undo() {
  kill_all
  free_disk
  local settings=$(declare -p chosen)
  mkdir /run/case/kept
  cp -a /srv/"$host"/{disk,etc,logs,home} /run/case/kept 2>/dev/null
  "$@"
  check_no_crash
  kill_node
  free_disk
  trace "$host# (undo)"
  rm -rf /srv/"$host"/{disk/*,etc,logs,home}
  cp -a /run/case/kept/* /srv/"$host"
  rm -rf /run/case/kept
  eval "${settings/-A/-gA}"
}

# Starts the node, follows the hints that need no other node, and checks that its own disk has lost nothing.
try_start() {
  local round missing before=$(savable_on_host | comm -12 - /run/case/owed)
  for ((round = 0; round < rounds_max; round++)); do
    is_running "$host" || verified_start && break
    fix_in_place "${trouble[$host]}" || break
  done
  ((round < rounds_max)) || fail "the hint does not help: $output"
  if is_running "$host"; then
    ((${#members[@]} > 1)) || collect_start
    read_everything
  elif [[ ! ${trouble[$host]} =~ backup\ (save|restore)|restore\ a\ backup|node\ repair ]]; then
    fail "the operator cannot follow: ${trouble[$host]}"
  fi
  missing=$(savable_on_host | comm -13 - <(echo "$before"))
  [[ -z $missing ]] || fail "after the start, $host can no longer save" $missing
}

# Reads may fail, but must not end the node.
read_everything() {
  local space
  for space in "${spaces[@]}"; do
    http "$host" "/v1/spaces/$space/kv/k[0-$writes]?consistency=stale" -H 'X-Proa-Timeout-Ms: 300' >/dev/null
    http "$host" "/v1/spaces/$space/kv?prefix=k&consistency=stale" -H 'X-Proa-Timeout-Ms: 300' >/dev/null
  done
}

fault_then_start() {
  apply_fault "$@"
  try_start
}

# A node that has just started has no values in its cache.
start_then_fault() {
  restart_node || return 0
  ((${#members[@]} > 1)) || collect_start
  await_replay
  apply_fault "$@"
  read_everything
  proa doctor --timeout 10s
  local finding=$(grep -m 1 'cannot use a file' <<<"$output")
  check_no_crash
  fix_in_place "$finding"
  kill_node
  try_start
}

# A stale read waits until the node has applied the entries that it knows to be committed.
await_replay() {
  local space
  for space in "${spaces[@]}"; do http "$host" "/v1/spaces/$space/kv/absent?consistency=stale"; done
}
