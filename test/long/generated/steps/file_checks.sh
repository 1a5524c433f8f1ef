# shellcheck shell=bash
# What "Keep files current" in docs/reference/jobs.md promises. A name is a path below `out`, and a sum is an MD5.
out=disk/out
declare -A keys=()     # the sum of each key
declare -A foreign=()  # the sum of each file that never had a key
declare -A files=()    # the sum of each file, as read_files found it
declare -A complete=() # "NAME SUM" for each content that a file may ever have
declare -A access=()   # the owner, group, mode and ACL that each path must keep
declare -A renewed=()  # the paths that may have been created anew since then
declare -A was_file=() # whether each of those paths was a file
declare -A found=()    # the access of each path, as read_access found it
readers=()

checksums() {
  find $out -name '..proa*' -prune -o -type f -exec md5sum {} + 2>/dev/null | sort
}

tree() {
  checksums
  find $out -mindepth 1 -type d | sort
}

# Fails if a file is partial, or a foreign file has changed. That must hold at any moment.
read_files() {
  local sum name
  files=()
  while read -r sum name; do
    name=${name#"$out/"}
    files[$name]=$sum
    [ "${complete[$name $sum]:-}${foreign[$name]:-}" ] || fail "$name has a content that its key never had"
  done < <(checksums)
  for name in "${!foreign[@]}"; do same "the foreign file $name" "${files[$name]:-}" "${foreign[$name]}"; done
}

files_equal_keys() {
  local name
  ! has_exited || fail "the watch has exited"
  read_files
  for name in "${!files[@]}"; do
    problem="the file $name differs from its key, or has none"
    [ "${files[$name]}" = "${keys[$name]:-${foreign[$name]:-}}" ] || return 1
  done
  for name in "${!keys[@]}"; do
    problem="the key $name has no file"
    [ "${files[$name]:-}" ] || is_obstructed "$name" || return 1
  done
}

# Of the keys a and a/b, only one can have a file.
is_obstructed() {
  local name
  for name in "${!files[@]}"; do [[ $name != "$1"/* && $1 != "$name"/* ]] || return 0; done
  is_shared "$out/$1"
}

# A directory that has held a foreign file may no longer belong to the watch.
is_shared() {
  local path
  for path in "${!access[@]}"; do [[ ! -d $1 || $path != "$1"/*foreign ]] || return 0; done
  return 1
}

has_no_temporary_files() {
  local paths
  paths=$(find $out -name '*.tmp')
  problem="$paths is left over"
  [ -z "$paths" ]
}

# A local delete can empty a directory, so this holds only after a complete batch.
has_no_leftovers() {
  local path
  has_no_temporary_files || return 1
  while read -r path; do
    problem="$path is left over"
    is_shared "$path" || return 1
  done < <(find $out -mindepth 1 -type d -empty)
}

# Holds the files open, as a slow reader does. Such a reader would see a write in place as a partial file.
open_files() {
  local path descriptor
  for descriptor in "${readers[@]}"; do exec {descriptor}<&-; done
  readers=()
  while read -r path; do
    exec {descriptor}<"$path"
    readers+=("$descriptor")
  done < <(find $out -type f ! -name '..proa*')
  opened=$(read_open_files)
}

read_open_files() {
  md5sum /dev/null "${readers[@]/#//dev/fd/}"
}

# The checks that also hold after a kill.
check_safety() {
  local path sum name
  read_files
  [ -z "${opened:-}" ] || [ "$(read_open_files)" = "$opened" ] || fail "a file was changed in place"
  read_access
  for path in "${!found[@]}"; do [[ $path = */..proa* ]] || check_access "$path" "$path"; done
  while read -r sum path; do
    for name in "${!keys[@]}"; do [ "${keys[$name]}" != "$sum" ] || check_access "$path" "$out/$name"; done
  done < <(find $out -type f -name '*.tmp' ! -empty -exec md5sum {} +)
}

# check_access PATH TARGET: the path has the former access of its target, or that of its directory if it is new.
check_access() {
  local owner mode mask=0664 is_file=no
  # Of the keys a and a/b, the other one may get its file after a local delete.
  [ ! -f "$1" ] || is_file=yes
  [ "${was_file[$2]:-}" = $is_file ] || renewed[$2]=yes
  [ "${found[$1]}" != "${access[$2]:-}" ] || return 0
  [[ -z ${access[$2]:-} || ${renewed[$2]:-} ]] || same "the access of $1" "${found[$1]}" "${access[$2]}"
  [ ! -d "$1" ] || mask=02775
  read -r owner mode < <(stat -c '%u:%g 0%a' "${1%/*}")
  printf -v mode %o $((mode & mask & ~$(umask)))
  same "the access of the new $1" "$(stat -c '%u:%g %a' "$1")" "$owner $mode"
}

# The effective permissions. An entry of an ACL has no effect if the mask is empty.
read_access() {
  local line path
  found=()
  while read -r line; do
    case $line in
      '# file: '*) path=${line#'# file: '} ;;
      mask::---) found[$path]="${found[$path]%%user::*}$(stat -c user::%A "$path" | cut -c 1-6,8-10) group::--- " ;;
      ?*) found[$path]+="${line#'# '} " ;;
    esac
  done < <(getfacl --recursive --access --numeric --no-effective $out)
}

note_access() {
  local path
  read_access
  for path in "${!found[@]}"; do
    access[$path]=${found[$path]}
    renewed[$path]=
    if [ -f "$path" ]; then was_file[$path]=yes; else was_file[$path]=no; fi
  done
}

# A watch cannot know the access of a path that was deleted before its start.
forget_missing_paths() {
  local path
  for path in "${!access[@]}"; do [ -e "$path" ] || renewed[$path]=yes; done
}

# The file of a deleted key may be removed, with its directories.
forget_key() {
  local path
  unset 'keys[$1]'
  for path in "${!access[@]}"; do
    [[ $path = "$out" || ($out/$1/ != "$path"/* && $path != "$out/$1"/*) ]] || renewed[$path]=yes
  done
}
