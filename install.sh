#!/bin/sh
# Installs proa: verifies a release file, checks that it runs, and renames it into place atomically, so an existing
# installation keeps working throughout. Changes no other file and no shell profile.
# All code is in functions and the last line calls main, so a truncated download of this script does nothing.
set -eu

usage() {
  cat <<'USAGE'
Installs proa, one executable.

Usage: install.sh [options]

  --from SOURCE  a release directory or file, as a path or an https:// or file:// URL; the directory must contain
                 SHA256SUMS (default: the release next to this script)
  --version V    the version to install, if SOURCE has several
  --dir DIR      the installation directory (default: ~/.local/bin, or /usr/local/bin for root)
  --dry-run      print what would be done without doing it
  --uninstall    remove DIR/proa, unless an enabled systemd service runs it
  -h, --help     show this help

Downloads require curl or GNU wget, which verify the server's certificate. Their configuration files are ignored.

Exit status: 0 done, 1 failed and nothing changed, 2 wrong usage.
USAGE
}

main() {
  sanitize_environment
  from='' version='' dir='' dry_run=no action=install
  while [ $# -gt 0 ]; do
    case $1 in
      --from=* | --version=* | --dir=*) set_option "${1%%=*}" "${1#*=}" ;;
      --from | --version | --dir)
        [ $# -gt 1 ] || misuse "$1 needs a value"
        set_option "$1" "$2"
        shift
        ;;
      --dry-run) dry_run=yes ;;
      --uninstall) action=uninstall ;;
      -h | --help)
        usage
        exit 0
        ;;
      *) misuse "unknown option $1" ;;
    esac
    shift
  done
  if [ "$action" = uninstall ] && [ -n "$version" ]; then misuse "--uninstall cannot choose a version"; fi
  choose_directory
  "$action"
}

# An exported function could shadow a program (in bash), GZIP adds options, and a lax umask would let other users
# write to the installed files.
sanitize_environment() {
  unset -f command curl wget gzip sha256sum shasum openssl cat chmod id mkdir mktemp mv rm sed tr uname || :
  unset GZIP
  umask 022
}

set_option() {
  [ -n "$2" ] || misuse "$1 needs a value"
  case $1 in
    --from) earlier=$from from=$2 ;;
    --version) earlier=$version version=${2#v} ;;
    --dir) earlier=$dir dir=$2 ;;
  esac
  [ -z "$earlier" ] || misuse "$1 is given twice"
}

# Sets dir (absolute) and target, the file that is installed or removed.
choose_directory() {
  if [ -z "$dir" ]; then
    if [ "$(id -u)" = 0 ]; then
      dir=/usr/local/bin
    else
      [ -n "${HOME:-}" ] || misuse "HOME is not set, so --dir is needed"
      dir=$HOME/.local/bin
    fi
  fi
  case $dir in
    /*) ;;
    *) dir=$PWD/$dir ;;
  esac
  [ "$dir" = / ] || dir=${dir%/}
  target=$dir/proa
}

install() {
  temporary='' staged=''
  trap clean_up EXIT
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
  detect_platform
  choose_source
  choose_file
  if [ -d "$target" ]; then fail "Cannot install $target: it is a directory" "remove it, or choose another --dir"; fi
  if [ "$dry_run" = yes ]; then
    printf '%s\n' "would install $file from $base as $target"
    return
  fi
  obtain
  stage
  if [ -f "$target" ]; then is_upgrade=yes; else is_upgrade=no; fi
  mv -f "$staged" "$target" || fail "Cannot replace $target" "$(directory_hint)"
  staged=''
  echo "installed $installed_version as $target"
  suggest_completion
  check_path
  suggest_next
}

clean_up() {
  if [ -n "$temporary" ]; then rm -rf "$temporary"; fi
  if [ -n "$staged" ]; then rm -f "$staged"; fi
}

uninstall() {
  if [ ! -f "$target" ] && [ ! -L "$target" ]; then
    fail "Cannot uninstall: there is no $target" "specify the installation directory with --dir"
  fi
  for_each_unit require_disabled
  warnings=$(for_each_unit warn_of_unit 2>&1) # while links to the target still resolve
  if [ "$dry_run" = yes ]; then
    echo "would remove $target"
  else
    rm -f "$target" || fail "Cannot remove $target" "$(directory_hint)"
    echo "removed $target (data directories of nodes are untouched)"
  fi
  if [ -n "$warnings" ]; then printf '%s\n' "$warnings" >&2; fi
}

# Without its executable, the node would keep running, and fail only at its next restart.
require_disabled() {
  runs_target || return 0
  case $unit in
    *@) set -- /etc/systemd/system/*.wants/"$unit"*.service ;;
    *) set -- /etc/systemd/system/*.wants/"$unit.service" ;;
  esac
  [ -L "$1" ] || return 0
  choose_removal
  fail "Cannot uninstall: $unit.service is enabled, and runs $target" "first run as root: $removal"
}

warn_of_unit() {
  runs_target || return 0
  choose_removal
  note "$unit.service stays installed, and cannot start without $target; to stop and remove it, run as root: $removal"
}

# Sets removal, the command that stops and removes the unit.
choose_removal() {
  case $unit in
    *@) removal="systemctl stop '$unit*' && systemctl disable $unit.service" ;;
    *) removal="systemctl disable --now $(quoted "$unit")" ;;
  esac
  case $unit_file in
    /etc/*) removal="$removal && rm $(quoted "$unit_file")" ;; # files elsewhere belong to a package
  esac
}

# Calls the function $1 for each systemd service. A unit can have any name, so all are read, and without systemctl,
# which needs a running systemd. Sets unit (the name without .service), unit_file, and the variables of read_unit.
for_each_unit() {
  seen=/
  for unit_file in /etc/systemd/system/*.service /usr/local/lib/systemd/system/*.service \
    /usr/lib/systemd/system/*.service /lib/systemd/system/*.service; do
    unit=${unit_file##*/}
    unit=${unit%.service}
    case $seen in
      */"$unit"/*) continue ;; # an earlier directory takes precedence
    esac
    seen=$seen$unit/
    if read_unit; then "$1"; fi
  done
}

# Sets unit_program; unit_start, its whole command line; unit_data, the JSON-escaped data directory if node install wrote
# the unit; and unit_is_current. Fails for an alias, and for a unit that is masked or runs nothing.
read_unit() {
  unit_start='' unit_data='' unit_is_current=no
  [ -f "$unit_file" ] || return 1
  for part in "$unit_file" "/etc/systemd/system/$unit.service.d"/*.conf; do
    if [ ! -f "$part" ] || [ ! -r "$part" ]; then continue; fi
    while read -r line || [ -n "$line" ]; do
      case $line in
        ExecStart=* | 'ExecStart '*) unit_start=${line#*=} ;;
        '# Written by proa node install for "'*'".') unit_data=${line#*\"} unit_data=${unit_data%\".} ;;
        # Format (0.5.0): a unit of that release or an earlier one lacks this line, and needs an update.
        DefaultDependencies=no) unit_is_current=yes ;;
        Alias=*) case " ${line#*=} " in *" $unit.service "*) return 1 ;; esac ;;
      esac
    done <"$part"
  done
  unit_start=${unit_start#"${unit_start%%[!-@:+! ]*}"} # without the prefixes of systemd.service(5)
  case $unit_start in
    '') return 1 ;;
    \"*) unit_program=${unit_start#\"} unit_program=${unit_program%%\"*} ;;
    *) unit_program=${unit_start%% *} ;;
  esac
  case $unit_program in
    *%%*) unit_program=$(printf '%s\n' "$unit_program" | sed 's/%%/%/g') ;;
    */*) ;;
    *) unit_program=/usr/local/bin/$unit_program ;; # where systemd finds the default installation
  esac
}

# Whether the unit runs the target, also through a link, as in place of etcd. If the target is itself a link, a unit that
# names the linked file does not depend on the target.
runs_target() {
  [ "$unit_program" != "$target" ] || return 0
  # shellcheck disable=SC3013 # every shell has -ef, and POSIX has had it since 2024
  [ "$unit_program" -ef "$target" ] && { [ ! -L "$target" ] || [ -L "$unit_program" ]; }
}

# Prints $1 as one word for a shell.
quoted() {
  case $1 in
    *[!A-Za-z0-9_./@-]*) printf '%s\n' "'$(printf '%s\n' "$1" | sed "s/'/'\\\\''/g")'" ;;
    *) printf '%s\n' "$1" ;;
  esac
}

# Sets platform, as the release files spell it.
detect_platform() {
  case $(uname -s) in
    Linux) os=linux ;;
    Darwin) os=darwin ;;
    MINGW* | MSYS* | CYGWIN* | Windows*)
      fail "Cannot install on Windows" "unpack proa.exe from the windows-x64.zip file of the release into a directory in PATH"
      ;;
    *) fail "Cannot install on $(uname -s): proa supports Linux and macOS" "build it from source" ;;
  esac
  case $(uname -m) in
    x86_64 | amd64) arch=x64 ;;
    aarch64 | arm64) arch=arm64 ;;
    *) fail "Cannot install on $(uname -m): proa supports x86-64 and arm64" "build it from source" ;;
  esac
  # Under Rosetta, uname reports x86_64 on an arm64 Mac.
  if [ "$os" = darwin ] && [ "$(sysctl -n hw.optional.arm64 2>/dev/null)" = 1 ]; then arch=arm64; fi
  platform=$os-$arch
  if [ "$os" = linux ] && uses_musl; then platform=$platform-musl; fi
}

# A package can install ld-musl on a glibc system, so getconf and ldd take precedence.
uses_musl() {
  if getconf GNU_LIBC_VERSION >/dev/null 2>&1; then return 1; fi
  case $(ldd --version 2>&1) in
    *musl*) return 0 ;;
    *GLIBC* | *GNU*) return 1 ;;
  esac
  for loader in /lib/ld-musl-*.so.1; do
    if [ -e "$loader" ]; then return 0; fi
  done
  return 1
}

# Sets base, a directory or an address without a slash at the end, and file where --from names one.
choose_source() {
  file=''
  [ -n "$from" ] || default_source
  case $from in
    file://*) choose_path "${from#file://}" ;;
    -*) from=./$from ;; # or programs would take the path for an option
  esac
  case $from in
    https://* | http://127.0.0.1[:/]* | http://localhost[:/]*)
      host=${from#*://}
      case ${host%%/*} in
        *@*) misuse "--from takes an address without a user name, not $from" ;;
      esac
      choose_tool
      temporary=$(mktemp -d "${TMPDIR:-/tmp}/proa.XXXXXX") || fail "Cannot make a temporary directory" "set TMPDIR"
      split_url
      ;;
    *://*) misuse "--from takes a path, https:// or file://, not $from" ;;
    *)
      if [ -d "$from" ]; then
        base=${from%/}
      elif [ -f "$from" ]; then
        file=${from##*/}
        case $from in
          */*) base=${from%/*} ;;
          *) base=. ;;
        esac
      else
        fail "Cannot read $from: no such file or directory" "give --from a release directory or a release file"
      fi
      ;;
  esac
  case $file in
    LICENSE | THIRD_PARTY_NOTICES | SHA256SUMS | install.sh | *.tar.gz | *.tgz)
      fail "Cannot install $file: it is not an executable of proa" "give --from the release directory, $base"
      ;;
  esac
  if [ -n "$file" ] && [ -n "$version" ]; then misuse "--version chooses from a directory, and --from names a file"; fi
}

# Sets from to the path of a file URL. A percent sign stands for itself if that path exists.
choose_path() {
  rest=${1#localhost}
  from=$(printf '%s\n' "$rest" | sed 's/%20/ /g')
  if [ -e "$from" ]; then return; fi
  from=''
  while [ -n "$rest" ]; do
    case $rest in
      %[0-9A-Fa-f][0-9A-Fa-f]*)
        code=${rest%"${rest#???}"} rest=${rest#???}
        from=$from$(printf %b "\\0$(printf %o "0x${code#%}")")
        ;;
      *) from=$from${rest%"${rest#?}"} rest=${rest#?} ;;
    esac
  done
}

# Sets base, and file if the URL names one. The name of a directory can begin with proa- too, so without a final slash
# the server decides: the SHA256SUMS next to a file lists that file, and a directory contains a SHA256SUMS.
split_url() {
  base=$(printf '%s\n' "$from" | sed -e 's|/*$||' -e 's/ /%20/g')
  case ${from#*://} in
    */) return ;;
    */*) ;;
    *) return ;; # only a host
  esac
  url=$base name=${base##*/}
  case $name in
    proa-*) ;;
    LICENSE | THIRD_PARTY_NOTICES | SHA256SUMS | install.sh)
      file=$name base=${url%/*}
      return
      ;;
    *) return ;;
  esac
  base=${url%/*}
  sums=$(read_source SHA256SUMS 2>/dev/null) || sums=''
  case " $(list_files)" in
    *" $name "*)
      file=$name
      return
      ;;
  esac
  base=$url
  # If the server has neither, the name decides which of the two the error is about.
  case $name in
    *.gz | *.zip | *-linux-* | *-darwin-*) read_source SHA256SUMS >/dev/null 2>&1 || file=$name base=${url%/*} ;;
  esac
}

# Sets tool to the download program. SHA256SUMS comes from the same server, so all trust depends on the server's
# certificate. GNU wget is the only wget known to verify it.
choose_tool() {
  tool='' reason="neither curl nor wget is installed"
  if command -v curl >/dev/null 2>&1; then
    case $from/$(curl -q --version 2>/dev/null) in
      http://* | *" https "* | *" https") tool=curl ;;
      *) reason="this curl does not support https" ;;
    esac
  fi
  if [ -z "$tool" ] && command -v wget >/dev/null 2>&1; then
    case $from/$(wget --version 2>/dev/null) in
      http://*) tool=plain_wget ;;
      *"/GNU Wget"*) tool=wget ;;
      *) reason="this wget may not verify certificates" ;;
    esac
  fi
  if [ -z "$tool" ]; then fail "Cannot download: $reason" "install curl, or fetch the release and use --from"; fi
}

# Called without --from: a release has this script in it, a source tree has the release that it built.
default_source() {
  # In a pipe, $0 is the shell, and a release in the working directory may be anyone's.
  [ -f "$0" ] || misuse "this script is not in a file, so --from is required"
  case $0 in
    */*) beside=${0%/*} ;;
    *) beside=. ;;
  esac
  for from in "$beside" "$beside/dist/release"; do
    if [ -f "$from/SHA256SUMS" ]; then return; fi
  done
  misuse "there is no release beside this script, so --from is required"
}

# Sets file and sum: the file for this platform, and what its SHA-256 must be.
choose_file() {
  sums=$(read_source SHA256SUMS) ||
    fail "Cannot verify the release from $base: its SHA256SUMS cannot be read" "check the address and any error above; SHA256SUMS must be next to the release file"
  found='' sum='' versions=0
  while read -r listed_sum listed; do
    listed=${listed#\*}
    if [ -n "$file" ]; then
      [ "$listed" = "$file" ] || continue
    else
      listed_version=${listed#proa-}
      listed_version=${listed_version%.gz}
      case $listed_version in
        *"-$platform") listed_version=${listed_version%"-$platform"} ;;
        *) continue ;;
      esac
      if [ -n "$version" ] && [ "$version" != "$listed_version" ]; then continue; fi
    fi
    versions=$((versions + 1))
    found=$listed sum=$listed_sum
  done <<SUMS
$sums
SUMS
  if [ "$versions" = 0 ]; then
    wanted=${file:-proa${version:+ $version} for $platform}
    fail "Cannot install $wanted: SHA256SUMS of $base does not list it" "it lists: $(list_files)"
  fi
  if [ "$versions" -gt 1 ]; then
    fail "Cannot choose a version: $base has several versions: $(list_files)" "choose one with --version"
  fi
  file=$found
}

list_files() {
  printf '%s\n' "$sums" | sed -n -e 's/^[0-9A-Fa-f]\{64\}  *\**//p' | tr '\n' ' '
}

# Sets obtained: the release file, verified. A download goes to a directory of its own.
obtain() {
  case $base in
    http*://*)
      obtained=$temporary/proa
      echo "downloading $base/$file"
      read_source "$file" >"$obtained" || fail "Cannot download $base/$file" "check the address and the network"
      ;;
    *)
      obtained=$base/$file
      [ -f "$obtained" ] || fail "Cannot read $obtained: no such file" "it is listed in SHA256SUMS: fetch it as well"
      ;;
  esac
  sha256 "$obtained"
  if [ -z "$actual" ] || [ "$actual" != "$sum" ]; then
    fail "Checksum mismatch for $base/$file: its SHA-256 is $actual, but SHA256SUMS lists $sum" "fetch it again; nothing was changed"
  fi
}

# Writes a file of the source to stdout; fails where there is none.
read_source() {
  case $base in
    https://*) "download_with_$tool" "$base/$1" ;;
    http://*) # loopback, so bypass any proxy
      (
        unset http_proxy HTTP_PROXY all_proxy ALL_PROXY
        "download_with_$tool" "$base/$1"
      )
      ;;
    *) cat "$base/$1" 2>/dev/null ;;
  esac
}

# Without ~/.curlrc, which may switch the check of certificates off; programs that do not know these options are too old to
# be trusted. Redirects go to https:// only.
download_with_curl() {
  curl -q --globoff --fail --silent --show-error --location --proto "=${1%%://*}" --proto-redir =https "$1"
}

# Without ~/.wgetrc and its like. wget follows redirects to http://, so its log is checked afterwards.
download_with_wget() {
  wget --no-config --check-certificate --server-response -O - "$1" 2>"$temporary/log" || {
    sed -n -e '/ERROR/p' -e '/rror:/p' "$temporary/log" >&2
    return 1
  }
  case $(tr '[:upper:]' '[:lower:]' <"$temporary/log") in
    *"location: http:"*)
      note "$1 is redirected to an address without https://"
      return 1
      ;;
  esac
}

download_with_plain_wget() {
  wget -q -O - "$1"
}

# Sets actual, the SHA-256 of a file.
sha256() {
  if command -v sha256sum >/dev/null 2>&1; then
    actual=$(sha256sum <"$1")
  elif command -v shasum >/dev/null 2>&1; then
    actual=$(shasum -a 256 <"$1")
  elif command -v openssl >/dev/null 2>&1; then
    actual=$(openssl dgst -sha256 -r <"$1")
  else
    fail "Cannot verify $1: none of sha256sum, shasum and openssl is installed" "install one of them"
  fi
  actual=${actual%% *}
}

# Sets staged: a temporary copy next to the target, because a rename is atomic only within one file system.
# Sets installed_version: the output of its version command.
stage() {
  mkdir -p "$dir" 2>/dev/null || fail "Cannot create $dir" "$(directory_hint)"
  staged=$(mktemp "$dir/.proa.XXXXXX" 2>/dev/null) || fail "Cannot write to $dir" "$(directory_hint)"
  case $file in
    *.gz) gzip -dc <"$obtained" >"$staged" || fail "Cannot unpack $file to $dir" "check that gzip is installed and the disk has free space" ;;
    *) cat <"$obtained" >"$staged" || fail "Cannot copy $file to $dir" "check the free disk space" ;;
  esac
  chmod 755 "$staged"
  installed_version=$({ "$staged" version; } </dev/null 2>/dev/null) || fail_to_start
}

# Runs the staged file again for the loader's error. The loader of musl adds a line for every missing symbol.
fail_to_start() {
  status=0
  output=$({ LC_ALL=C "$staged" version || exit; } </dev/null 2>&1) || status=$?
  fail "Cannot run $file on this machine ($platform): exit status $status$(printf '\n%s' "$output" | sed -e '2,$s/^/  /' -e 5q)" "$(start_hint)"
}

# Prints the remedy for the status and the output of a failed start.
start_hint() {
  case ${file%.gz} in
    *"-$platform") ;;
    *-linux-* | *-darwin-* | *-windows-*)
      echo "this file is for another system, processor or C library; give --from the release directory, or the file for $platform"
      return
      ;;
  esac
  if [ "$os" = darwin ]; then
    macos=$(sw_vers -productVersion 2>/dev/null) || macos=''
    case ${macos%%.*} in
      10 | 11 | 12)
        echo "proa needs macOS 13 or newer, and this is macOS $macos"
        return
        ;;
    esac
  fi
  case $arch:$status:$output in
    *libstdc++* | *libgcc_s*) echo "install the packages libstdc++ and libgcc; on Alpine, run: apk add libstdc++ libgcc" ;;
    *GLIBC_*) echo "proa needs glibc 2.17 or newer; upgrade the system's C library" ;;
    x64:132:* | x64:260:*) # SIGILL; ksh adds 256 to a signal
      echo "illegal instruction: proa needs a CPU with SSE4.2; give a virtual machine the CPU type host or x86-64-v2"
      ;;
    *:132:* | *:260:*) echo "illegal instruction: this CPU lacks an instruction that proa needs" ;;
    *"ermission denied"*) echo "$dir does not allow programs to run, probably because it is mounted noexec; choose another --dir" ;;
    *"not found"* | *"o such file"*)
      case $platform in
        *-musl) echo "the C library is missing or incomplete; install the package musl" ;;
        linux-*) echo "the C library is missing or incomplete; install the package glibc (libc6 on Debian)" ;;
        *) echo "install the library that the error names" ;;
      esac
      ;;
    *) echo "check that this is the file for $platform; nothing was changed" ;;
  esac
}

# Prints how to enable completion, if the user's shell is supported.
suggest_completion() {
  case ${SHELL:-} in
    */bash) echo "to complete commands with Tab, add to ~/.bashrc: eval \"\$(proa completion bash)\"" ;;
    */zsh) echo "to complete commands with Tab, add to ~/.zshrc, after compinit: source <(proa completion zsh)" ;;
    */fish) echo "to complete commands with Tab, run: proa completion fish > ~/.config/fish/completions/proa.fish" ;;
  esac
}

# Names the installed file by its path, unless the command proa starts it.
suggest_next() {
  program=$(quoted "$target")
  if [ "$(command -v proa)" = "$target" ]; then program=proa; fi
  has_service=no restarts=no
  for_each_unit suggest_for_unit
  if [ "$has_service" = no ] && [ "$is_upgrade" = yes ]; then
    printf '%s\n' "a running node keeps its old version until you restart it: $program node stop && $program node start --existing --detach"
    restarts=yes
  fi
  if [ "$restarts" = yes ]; then
    printf '%s\n' "restart one node at a time, and continue only when all nodes are ok in: $program cluster status"
  fi
  # On a host with a service, a demo would be a second cluster.
  if [ "$has_service" = no ]; then printf '%s\n' "next, try three nodes on this machine: $program demo up"; fi
}

# Prints the step of an upgrade for one unit. node install manages only a proa.service that it has written, and restarts
# the node only if that unit changes.
suggest_for_unit() {
  case $unit:$unit_start in
    *' node start --config /etc/proa/node%i.toml '*) origin=release ;;
    proa:*' node start '* | proa@*:*' node start '*) origin=operator ;;
    *) origin=other ;;
  esac
  if [ -n "$unit_data" ]; then
    origin=print data=$(quoted "$(printf '%s\n' "$unit_data" | sed 's/\\\(.\)/\1/g')")
    if [ "$unit" = proa ]; then origin=install; fi
  fi
  if ! runs_target; then
    case $origin in
      other) return 0 ;;
      install) note "$unit.service runs $unit_program; to make it run this file, run as root: $program node install --data $data" ;;
      *) note "$unit.service runs $unit_program; to upgrade it, replace that file, or change ExecStart in $unit_file" ;;
    esac
    has_service=yes
    return
  fi
  has_service=yes restarts=yes
  case $unit in
    *@) restart="systemctl restart ${unit}INSTANCE" ;;
    *) restart="systemctl restart $(quoted "$unit")" ;;
  esac
  reload="then restart this host's node: systemctl daemon-reload && $restart"
  case $unit_is_current:$origin in
    no:install) printf '%s\n' "next, update the unit and restart this host's node, as root: $program node install --data $data" ;;
    no:print) printf '%s\n' "next, replace $unit_file with the output of: $program node install --print --data $data" "$reload" ;;
    no:release)
      printf '%s\n' "next, replace $unit_file with the release's deploy/systemd/proa.service" \
        "if a ReadWritePaths= of the unit names a backup share, replace that line with ProtectSystem=full" "$reload"
      ;;
    *) printf '%s\n' "next, restart this host's node: $restart" ;;
  esac
}

directory_hint() {
  echo "choose a writable directory with --dir, or run as root"
}

# Warns if PATH does not resolve proa to the installed file.
check_path() {
  case :${PATH:-}: in
    *:"$dir":*) ;;
    *)
      note "$dir is not in PATH; add it with: export PATH=\"$dir:\$PATH\""
      return
      ;;
  esac
  first=$(command -v proa) || return 0
  if [ "$first" != "$target" ]; then note "the command proa starts $first, which comes first in PATH"; fi
}

note() {
  printf 'install.sh: note: %s\n' "$1" >&2
}

fail() {
  printf 'install.sh: error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 1
}

misuse() {
  printf 'install.sh: error: %s\nhint: see install.sh --help\n' "$1" >&2
  exit 2
}

main "$@"
