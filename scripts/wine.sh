#!/bin/sh
# Unpacks wine 10 from Debian 13 into the cache, and prints the folder that holds the commands `wine` and `wineserver`.
# Debian 12 has wine 8, which cannot start Bun. The script needs apt and Debian's keyring, and installs no package.
set -eu

root=${XDG_CACHE_HOME:-$HOME/.cache}/proa-wine-10
apt=$root/apt
programs=$root/usr/lib/wine
libraries=$root/usr/lib/x86_64-linux-gnu
loader=$libraries/ld-linux-x86-64.so.2

download() {
  # shellcheck disable=SC2016 # apt expands this name
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | grep '/debian/*$' | head -n 1)
  [ -n "$mirror" ] || { echo "Cannot download wine: apt is configured with no Debian mirror" && exit 1; }
  mkdir -p "$apt/lists/partial" "$apt/archives/partial" "$apt/empty"
  : >"$apt/status"
  keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  echo "deb [arch=amd64 signed-by=$keyring] $mirror trixie main" >"$apt/sources.list"
  # The machine's proxy settings apply. Its package state, its sources and its hooks do not.
  cat >"$apt/apt.conf" <<CONF
Dir::State "$apt"; Dir::State::status "$apt/status"; Dir::Cache "$apt";
Dir::Etc::sourcelist "$apt/sources.list"; Dir::Etc::sourceparts "$apt/empty";
APT::Update::Error-Mode "any"; Acquire::Languages "none"; Acquire::Retries "3";
#clear Acquire::IndexTargets::deb::DEP-11;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
CONF
  apt-get -c "$apt/apt.conf" -qq update
  # The other dependencies of wine are for graphics, sound and devices.
  cd "$apt/archives"
  apt-get -c "$apt/apt.conf" -qq download \
    wine64 libwine libz-mingw-w64 libc6 libunwind8 liblzma5 patchelf libgcc-s1 libstdc++6
}

unpack() {
  for package in "$apt"/archives/*.deb; do dpkg-deb -x "$package" "$root"; done
  # As the installation of libwine does: wine loads a library from its own folder only if the header has this mark.
  zlib=$libraries/wine/x86_64-windows/zlib1.dll
  cp "$root/usr/x86_64-w64-mingw32/lib/zlib1.dll" "$zlib"
  printf 'Wine builtin DLL' | dd of="$zlib" bs=32 seek=2 conv=notrunc,sync status=none
  ln -s . "$root/usr/share/wine/wine" # where a relocated wineserver looks for its character tables
  for name in wine wineserver; do
    # Wine needs the C library of Debian 13, and starts these programs itself, so they must name that library's loader.
    "$loader" --library-path "$libraries" "$root/usr/bin/patchelf" \
      --set-interpreter "$loader" --force-rpath --set-rpath "$libraries" "$programs/${name}64"
    ln -sf "${name}64" "$programs/$name"
  done
}

mkdir -p "$root"
exec 9>"$root.lock"
flock 9
if [ "$(cat "$root/complete" 2>/dev/null)" != "$root" ]; then
  rm -rf "$root"
  download >&2
  unpack >&2
  rm -rf "$apt"
  echo "$root" >"$root/complete" # the programs contain this path, so a cache that was moved is made again
fi
echo "$programs"
