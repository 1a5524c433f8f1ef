# shellcheck shell=bash
# The steps of written_files_test.ts. A watch writes the keys under app/ to disk/out, on a small file system.
. "${BASH_SOURCE%/*}/file_checks.sh"
. "${BASH_SOURCE%/*}/node.sh"

mkdir disk
mount -t tmpfs -o size=8m,nr_inodes=200,mode=755 none disk || exit 2
mkdir -m 750 $out
chown 5:6 $out
note_access

cat >reload <<END
#!/bin/bash
out=$out
$(declare -f checksums)
seen=\$(checksums)
if [ -e reload.fails ] || grep -qs ^invalid $out/z; then : >reload.reached; exit 1; fi
while [ -e reload.hangs ]; do : >reload.reached; sleep 0.1; done
echo "\$seen" >loaded
END
chmod +x reload
: >loaded

# Keys

serial=0

# Writes a new value of $1 bytes, or one that the reload rejects, to the file `value`. Sets `sum`.
new_value() {
  serial=$((serial + 1))
  if [ "$1" = invalid ]; then echo "invalid $serial"; else yes "$serial"$'\xff' | head -c "$1"; fi >value
  read -r sum _ < <(md5sum value)
}

# One transaction. NAME=BYTES puts a new value, -NAME deletes a key, and -rest deletes every key that is not put.
change() {
  local word name operations=
  for word; do
    case $word in
      -rest)
        for name in "${!keys[@]}"; do
          [[ " $*" != *" $name="* ]] || continue
          operations+=',{"op":"del","key":"app/'$name'"}'
          forget_key "$name"
        done
        ;;
      -*)
        operations+=',{"op":"del","key":"app/'${word#-}'"}'
        forget_key "${word#-}"
        ;;
      *)
        name=${word%=*}
        new_value "${word#*=}"
        operations+=',{"op":"put","key":"app/'$name'","value_b64":"'$(base64 -w0 value)'"}'
        keys[$name]=$sum
        complete[$name $sum]=yes
        ;;
    esac
  done
  [[ -n $operations ]] || return 0 # -rest has found no key
  [[ $(http txn -d @- <<<"{\"then\":[${operations#,}]}") =~ \"revision\":([0-9]+) ]] || fail "the transaction failed"
  revision=${BASH_REMATCH[1]}
}

# The watch

# Starts the first watch, with these options.
begin() {
  options=("$@")
  change z=8
  start_watch
  check
}

start_watch() {
  forget_missing_paths
  : >batches.log
  : >watch.log
  "$PROA" kv watch "${options[@]}" --timeout 1h >>batches.log 2>>watch.log &
  watch=$!
  needs_change=
}

# stop_watch SIGNAL
stop_watch() {
  kill "-$1" "$watch"
  await has_exited
  check_safety
}

has_exited() {
  [ ! -e "/proc/$watch" ]
}

# exits STATUS
exits() {
  await has_exited
  wait "$watch"
  same "the exit status of the watch" $? "$1"
}

# crash CALL N: runs one batch, and kills it before its Nth system call of that kind.
crash() {
  forget_missing_paths
  strace -o /dev/null -e "inject=?/^$1:signal=KILL:when=$2" "$PROA" kv watch "${options[@]}" --count 1 --allow-empty --timeout 2m >crash.log 2>&1
  [[ $? =~ ^(0|137)$ ]] || grep -q "lacks the files" crash.log || fail "the batch failed"
  check_safety
}

# Waits until the files equal the keys and are reloaded, and leaves the watch idle.
check() {
  # A running watch notices a local change only at its next batch, and reloads only after changes of its own.
  [ "$needs_change" ] || await files_equal_keys
  [ "$is_edited" ] || await is_reloaded
  if [ "$is_edited" ] || ! is_reported; then change z=8; fi
  await is_reported
  files_equal_keys || fail "$problem"
  await is_reloaded
  await has_no_leftovers
  check_safety
  forget_missing_paths
  note_access
  open_files
  needs_change=
  is_edited=
}

is_reported() {
  [[ $(tail -n 1 batches.log) = "rev=$revision "* ]]
}

is_reloaded() {
  [[ ${options[*]} != *--exec* || $(<loaded) = "$(checksums)" ]]
}

# Local changes, while the watch is idle

is_edited=

# Sets `path` to the Nth of the paths that match the tests of find(1). Fails if there is none.
pick() {
  local paths
  mapfile -t paths < <(find $out ! -name '..proa*' ! -name foreign "${@:2}" | sort -r)
  ((${#paths[@]} > 0)) && path=${paths[$1 % ${#paths[@]}]}
}

# Overwrites a file in place, and keeps its size and its modification time.
edit() {
  pick "$1" -type f || return 0
  new_value "$(stat -c %s "$path")"
  touch -r "$path" value
  cp --preserve=timestamps value "$path"
  complete[${path#"$out/"} $sum]=yes
  open_files
  needs_change=yes
  is_edited=yes
}

remove() {
  local name
  pick "$1" || return 0
  mv "$path" disk/removed
  rm -r disk/removed
  for name in "${!foreign[@]}"; do [ -e "$out/$name" ] || unset 'foreign[$name]'; done
  # The watch does not track a directory that had only foreign files, so a later key creates it anew.
  for name in "${!access[@]}"; do
    [[ -e $name || " ${!keys[*]}" = *" ${name#"$out/"}/"* || ${was_file[$name]} = yes ]] || renewed[$name]=yes
  done
  needs_change=yes
  is_edited=yes
}

add_foreign_file() {
  pick "$1" -type d || return 0
  path+=/foreign
  [ ! -e "$path" ] || return 0
  new_value 8
  cp value "$path"
  foreign[${path#"$out/"}]=$sum
  note_access
  is_edited=yes
}

# set_access N|all f|d COMMAND...: runs the command on files or directories.
set_access() {
  pick "${1/all/0}" -type "$2" || return 0
  if [ "$1" = all ]; then
    find $out -type "$2" ! -name '..proa*' -exec "${@:3}" {} +
  else
    "${@:3}" "$path"
  fi || fail "$3 failed"
  note_access
}

# Faults of the disk

# Leaves room for N pages.
fill_pages() {
  fallocate -l $((($(stat -f -c %a disk) - $1) * $(stat -f -c %S disk))) disk/filler
  return 0
}

# Leaves room for N files.
fill_inodes() {
  local count
  for ((count = $(stat -f -c %d disk); count > $1; count--)); do : >"disk/filler$count"; done
}

# A mount point can be neither replaced nor removed.
pin_file() {
  pick "$1" -type f || return 0
  mount --bind "$path" "$path"
  pinned=$path
}

# A change under a fault of the disk is written completely, or not at all. Ends the fault.
try_change() {
  local before
  before=$(tree)
  change "$@" z=8
  await eval 'has_exited || is_reported'
  rm -f disk/filler*
  [ -z "${pinned:-}" ] || umount -l "$pinned"
  pinned=
  has_exited || return 0
  exits 9
  same "the files after a failed batch" "$(tree)" "$before"
  has_no_temporary_files || fail "$problem"
  check_safety
  start_watch
}

# Faults of the reload

# reload_that fails|hangs|rejects: returns when such a reload has read the files.
reload_that() {
  rm -f reload.reached
  : >"reload.$1"
  if [ "$1" = rejects ]; then change z=invalid; else change z=8; fi
  await test -e reload.reached
  [[ $1 = hangs || ${options[*]} = *--retries* ]] || exits 7
}

repair_reload() {
  [ ! -e reload.rejects ] || change z=8
  rm reload.*
  if has_exited; then start_watch; fi
}

# Faults of the cluster

compact() {
  change z=8
  http compact -d "{\"revision\":$revision}" -o /dev/null || fail "the compaction failed"
}

back_up() {
  rm -f backup
  proa backup save backup >backup.log 2>&1 || fail "the backup failed"
  saved_keys=$(declare -p keys)
}

restore() {
  local name names=("${!keys[@]}")
  stop_node KILL
  rm -r data
  proa backup restore backup "${identity[@]}" >backup.log 2>&1 || fail "the restore failed"
  eval "${saved_keys/-A/-gA}"
  for name in "${names[@]}"; do [ "${keys[$name]:-}" ] || forget_key "$name"; done
  revision=unknown
  start_node
}

# other_cluster empty|filled|restarted: an unrelated cluster has the address for a while. `restarted` restarts the watch.
other_cluster() {
  local before
  change z=8
  check
  before=$(tree)
  : >watch.log
  stop_node KILL
  mv data own
  [ "$1" != restarted ] || stop_watch TERM
  start_node
  [ "$1" != restarted ] || start_watch
  [ "$1" != filled ] || http kv/app/z -X PUT -d other -o /dev/null
  await has_noticed_other_cluster
  stop_node KILL
  same "the files in an unrelated cluster" "$(tree)" "$before"
  rm -r data
  mv own data
  start_node
  change z=8
}

has_noticed_other_cluster() {
  grep -q 'another cluster' watch.log || [ "$(tree)" != "$before" ]
}
