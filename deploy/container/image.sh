#!/bin/sh
# Makes a container image of proa without a container engine: the executable, the libraries that it is linked with, their
# licences, and a user, as an OCI image layout. The same input gives the same bytes.
# Needs Linux with ldd, GNU tar, gzip and sha256sum.
set -eu

usage() {
  cat <<'USAGE'
Makes a container image of proa, as an OCI image layout. Needs Linux and GNU tar.

Usage: image.sh EXECUTABLE DIRECTORY [TAG]

  EXECUTABLE  proa for this kind of machine, such as the file that install.sh installed
  DIRECTORY   where the image goes; it must not exist yet
  TAG         its name in the layout (default: latest)

What to do with it:

  skopeo copy oci:DIRECTORY:TAG docker://registry.example/proa:TAG
  podman pull oci:DIRECTORY:TAG

Exit status: 0 done, 1 failed, 2 wrong usage.
USAGE
}

# The user inside the image, which owns the data and has no other rights.
uid=65532

# The OCI label is an SPDX expression for all software in the image. The last term stands for the less common licences.
licenses='Apache-2.0 AND MIT AND BSD-2-Clause AND BSD-3-Clause AND LGPL-2.0-or-later AND LGPL-2.1-or-later AND MPL-2.0'
licenses="$licenses AND LicenseRef-usr-share-doc-proa"

main() {
  case ${1-} in -h | --help)
    usage
    return
    ;;
  esac
  if [ $# -lt 2 ] || [ $# -gt 3 ]; then
    usage >&2
    exit 2
  fi
  executable=$1 image=$2 tag=${3:-latest}
  [ -x "$executable" ] || fail "$executable is no executable"
  [ ! -e "$image" ] || fail "$image exists already"
  case $tag in '' | *[!A-Za-z0-9._-]*) fail "'$tag' is no tag: use letters, digits, dots and dashes" ;; esac
  architecture=$(architecture_of "$executable")
  [ "$(uname -s)" = Linux ] || fail "this script needs Linux, because the image gets the libraries of this machine"
  case $(tar --version 2>&1) in *"GNU tar"*) ;; *) fail "this script needs GNU tar; on Alpine, run: apk add tar" ;; esac

  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  fill_root "$executable" "$work/root"
  mkdir -p "$work/image/blobs/sha256"
  pack "$work/root" "$work/layer.tar"
  diff_id=$(digest_of "$work/layer.tar")
  gzip -n -6 "$work/layer.tar"
  layer=$(blob "$work/layer.tar.gz")
  write_config "$diff_id" >"$work/config"
  config=$(blob "$work/config")
  write_manifest "$config" "$layer" >"$work/manifest"
  manifest=$(blob "$work/manifest")
  write_index "$manifest" >"$work/image/index.json"
  printf '{"imageLayoutVersion":"1.0.0"}\n' >"$work/image/oci-layout"
  chmod 755 "$work/image"
  mkdir -p "$(dirname "$image")"
  mv "$work/image" "$image"
  printf 'made %s, %s\n' "$image:$tag" "$architecture"
}

fail() {
  printf 'image.sh: error: Cannot make the image: %s\n' "$1" >&2
  exit 1
}

warn() {
  printf 'image.sh: warning: %s\n' "$1" >&2
}

# As images name it, from the head of the ELF file.
architecture_of() {
  case $(od -An -tx1 -j18 -N2 "$1" | tr -d ' ') in
    3e00) echo amd64 ;;
    b700) echo arm64 ;;
    *) fail "$1 is not for Linux on x86-64 or arm64; run this script on Linux, with the executable for that machine" ;;
  esac
}

# The whole file system of the image.
fill_root() {
  mkdir -p "$2/usr/bin" "$2/etc" "$2/tmp" "$2/data"
  cp "$1" "$2/usr/bin/proa"
  chmod 755 "$2/usr/bin/proa"
  libraries=$(ldd "$1" | sed -nE 's/^.*[[:space:]](\/[^ ]+) \(0x.*$/\1/p')
  [ -n "$libraries" ] || fail "ldd names no libraries of $1: it is for another kind of machine, or another C library"
  for library in $libraries; do
    mkdir -p "$2$(dirname "$library")"
    cp -L "$library" "$2$library"
    chmod 755 "$2$library"
    # Names of hosts are looked up by libraries that older versions of glibc load when they need them.
    for lookup in "$(dirname "$library")"/libnss_dns.so.2 "$(dirname "$library")"/libnss_files.so.2 "$(dirname "$library")"/libresolv.so.2; do
      [ -e "$lookup" ] && cp -L "$lookup" "$2$lookup" && chmod 755 "$2$lookup"
    done
  done
  copied=$(cd "$2" && find . -type f ! -path ./usr/bin/proa | cut -c2- | LC_ALL=C sort)
  mkdir -p "$2/usr/share/doc/proa"
  add_proa_licenses "$1" "$2/usr/share/doc/proa"
  add_library_licenses "$copied" "$2"
  find "$2/usr/share" -type f -exec chmod 644 {} +
  printf 'root:x:0:0:root:/:/sbin/nologin\nproa:x:%s:%s:proa:/data:/sbin/nologin\n' $uid $uid >"$2/etc/passwd"
  printf 'root:x:0:\nproa:x:%s:\n' $uid >"$2/etc/group"
  printf 'hosts: files dns\n' >"$2/etc/nsswitch.conf"
  find "$2" -type d -exec chmod 755 {} +
  chmod 644 "$2"/etc/*
  chmod 1777 "$2/tmp"
  chmod 700 "$2/data"
}

# Writes LICENSE and THIRD_PARTY_NOTICES of the executable $1 to the directory $2.
add_proa_licenses() {
  case $1 in /*) program=$1 ;; *) program=./$1 ;; esac
  # A variable such as PROA_OUTPUT would change the format.
  # shellcheck disable=SC2016 # the inner shell expands it, because env would take a path with = for a variable
  env -i LD_LIBRARY_PATH="${LD_LIBRARY_PATH-}" /bin/sh -c 'exec "$0" version --licenses' "$program" \
    >"$work/licenses" 2>"$work/errors" ||
    fail "$1 version --licenses exited with status $?: $(cat "$work/errors")"
  sed '/^=\{80\}$/,$d' "$work/licenses" >"$2/LICENSE"
  sed '1,/^=\{80\}$/d' "$work/licenses" >"$2/THIRD_PARTY_NOTICES"
}

# Copies the licences of the libraries $1 to the root $2, under their paths on this machine, and writes an index.
add_library_licenses() {
  index=$2/usr/share/doc/proa/LIBRARIES
  printf '%s\n' 'These libraries are unmodified copies from the machine that built this image.' \
    "The source code of each package is available from that machine's distribution, $(distribution)." '' >"$index"
  # shellcheck disable=SC2046,SC2086 # these are several words; each call of dpkg-query reads its whole database
  dpkg-query -S $(paths_of $1) >"$work/owners" 2>/dev/null || :
  uncovered=''
  for library in $1; do
    package='unknown package' texts=''
    for path in $(paths_of "$library"); do
      if find_package "$path"; then break; fi
    done
    found=''
    for text in $texts; do
      [ -f "$text" ] || continue
      mkdir -p "$2$(dirname "$text")"
      cp -L "$text" "$2$text"
      found="$found $text"
    done
    printf '%s: %s;%s\n' "$library" "$package" "${found:- no licence text}" >>"$index"
    [ -n "$found" ] || uncovered="$uncovered $library"
  done
  [ -z "$uncovered" ] ||
    warn "this machine has no licence text for these libraries, so add the texts before you distribute the image:$uncovered"
}

# The paths under which a package may list these files: /lib can be a link to /usr/lib.
paths_of() {
  for file; do readlink -f "$file"; done | sed 'p; s|^/usr||'
}

distribution() {
  sed -n 's/^PRETTY_NAME="\{0,1\}\([^"]*\).*/\1/p' /etc/os-release 2>/dev/null | grep . || echo 'whose name is unknown'
}

# Sets package, a description of the package that owns the file $1, and texts, the paths of its licences.
find_package() {
  if owner=$(sed -n "/^diversion /d; \\|: $1\$|s/[,:] .*//p" "$work/owners" | grep -m 1 .); then
    # shellcheck disable=SC2016 # these are fields of dpkg-query
    package=$(dpkg-query -W -f '${Package} ${Version}, from the source ${source:Package} ${source:Version}' "$owner")
    texts=/usr/share/doc/${owner%%:*}/copyright
    # Debian's copyright files refer to shared copies of the common licences.
    texts="$texts $(grep -os '/usr/share/common-licenses/[A-Za-z0-9.-]*[A-Za-z0-9]' "$texts" | LC_ALL=C sort -u)"
  elif owner=$(rpm -qf --qf '%{NAME} %{VERSION}-%{RELEASE} (%{LICENSE}), from the source %{SOURCERPM}' "$1" 2>/dev/null); then
    package=$owner
    texts=$(rpm -qf --licensefiles "$1" | grep ^/) || texts=''
  elif owner=$(apk info --who-owns "$1" 2>/dev/null); then
    package=${owner##* } texts='' # Alpine's packages contain no licence texts
  else
    return 1
  fi
}

# Everything belongs to root but the data; names in order and no times, so that the same files are the same layer.
pack() {
  same='--format=ustar --sort=name --mtime=@0 --numeric-owner'
  # shellcheck disable=SC2086 # these are several words
  {
    tar -C "$1" $same --owner=0 --group=0 --exclude=./data -cf "$2" .
    tar -C "$1" $same --owner=$uid --group=$uid -rf "$2" ./data
  }
}

digest_of() {
  sha256sum "$1" | cut -d' ' -f1
}

# Moves a file to where its digest says, and prints its descriptor without the type.
blob() {
  digest=$(digest_of "$1")
  printf '"digest":"sha256:%s","size":%s' "$digest" "$(wc -c <"$1" | tr -d ' ')"
  chmod 644 "$1"
  mv "$1" "$work/image/blobs/sha256/$digest"
}

write_config() {
  cat <<CONFIG
{"architecture":"$architecture","os":"linux","config":{"User":"$uid:$uid","ExposedPorts":{"4001/tcp":{},"4001/udp":{},"5001/tcp":{}},"Env":["PATH=/usr/bin","HOME=/data","PROA_DATA=/data","PROA_LISTEN=0.0.0.0","PROA_LISTEN_CLIENT=0.0.0.0"],"Entrypoint":["/usr/bin/proa"],"Cmd":["node","start"],"Volumes":{"/data":{}},"WorkingDir":"/data","StopSignal":"SIGTERM","Labels":{"org.opencontainers.image.title":"proa","org.opencontainers.image.licenses":"$licenses"}},"rootfs":{"type":"layers","diff_ids":["sha256:$1"]},"history":[{"created_by":"image.sh"}]}
CONFIG
}

write_manifest() {
  cat <<MANIFEST
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{"mediaType":"application/vnd.oci.image.config.v1+json",$1},"layers":[{"mediaType":"application/vnd.oci.image.layer.v1.tar+gzip",$2}]}
MANIFEST
}

write_index() {
  cat <<INDEX
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json","manifests":[{"mediaType":"application/vnd.oci.image.manifest.v1+json",$1,"platform":{"architecture":"$architecture","os":"linux"},"annotations":{"org.opencontainers.image.ref.name":"$tag"}}]}
INDEX
}

main "$@"
