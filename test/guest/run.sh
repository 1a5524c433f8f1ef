#!/usr/bin/env bash
# Runs the systemd unit, the image and the Compose file in a Debian guest under QEMU's software emulation.
# Usage: run.sh [service] [systemd] [compose]. Needs root, and Debian's qemu-system-x86, mmdebstrap and e2fsprogs.
# The part service builds a release for this machine, unless RELEASE names one. The other parts need dist/proa.
# SUITE=bullseye runs the part service on the oldest supported systemd. MIRROR names a Debian mirror for the guest.
# The guest has no network interface, and its disk is discarded afterwards.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

suite=${SUITE:-trixie}
packages=systemd-sysv,udev,dbus,linux-image-cloud-amd64,docker.io,docker-cli,docker-compose,apparmor,iptables,skopeo,sudo,jq,openssl
[ "$suite" = trixie ] || packages=systemd-sysv,udev,dbus,linux-image-cloud-amd64,sudo
cache=${XDG_CACHE_HOME:-$HOME/.cache}/proa-guest-$suite-$(cksum <<<"$packages" | cut -d' ' -f1)
minutes_max=60

main() {
  local deployments=()
  [ $# -gt 0 ] || set -- service systemd compose
  for part; do
    [[ $part =~ ^(service|systemd|compose)$ ]] || fail "unknown part '$part': the parts are service, systemd and compose"
    [ "$part" = service ] || deployments+=("$part")
  done
  for program in qemu-system-x86_64 mmdebstrap mke2fs; do
    command -v "$program" >/dev/null || fail "$program is missing: apt-get install qemu-system-x86 mmdebstrap e2fsprogs"
  done
  [ "${#deployments[@]}" = 0 ] || [ -x dist/proa ] || fail "dist/proa is missing: npm run build"

  scratch=$(mktemp -d)
  trap 'rm -rf --one-file-system "$scratch"' EXIT
  [ -d "$cache" ] || build_guest

  [[ " $* " != *" service "* ]] || check_service
  [ "${#deployments[@]}" = 0 ] || check_deployments "${deployments[@]}"
}

# The guest gets only the release folder, and service.sh under the name that it runs at every boot.
check_service() {
  if [ -n "${RELEASE:-}" ]; then cp -r "$RELEASE" "$scratch/release"; else npm run -s release -- --only host --out "$scratch/release"; fi
  tar -cf "$scratch/files.tar" --transform 's|guest/service.sh$|guest/checks.sh|' test/guest/service.sh -C "$scratch" release
  boot
}

check_deployments() {
  # The image is built on the host, as a user would build it before copying it to the servers.
  deploy/container/image.sh dist/proa "$scratch/image"
  echo "$*" >"$scratch/parts"
  tar -cf "$scratch/files.tar" dist/proa deploy test/guest -C "$scratch" image parts
  boot -no-reboot
}

# The arguments are options for QEMU.
boot() {
  # The first serial port is the kernel's console, and the second one carries the output of the checks.
  timeout --foreground "${minutes_max}m" qemu-system-x86_64 -accel tcg -cpu Haswell-v4,-pcid,-x2apic,-tsc-deadline,-invpcid,-spec-ctrl -smp 2 -m 4096 \
    -nodefaults "$@" -display none -nic none -serial "file:$scratch/console" -serial stdio \
    -kernel "$cache/vmlinuz" -initrd "$cache/initrd.img" -append "root=/dev/vda rw console=ttyS0 panic=-1 quiet mitigations=off" \
    -drive "file=$cache/root.ext4,format=raw,if=virtio,snapshot=on" \
    -drive "file=$scratch/files.tar,format=raw,if=virtio,readonly=on" \
    </dev/null 2>>"$scratch/console" | tee "$scratch/output" || true
  grep -q '^All checks passed' "$scratch/output" && return
  tail -n 30 "$scratch/console" >&2
  fail "the checks in the guest did not pass"
}

# Installs Debian into a disk image, with a service that unpacks the second disk, runs the checks and powers off.
build_guest() {
  [ "$(id -u)" = 0 ] || fail "installing the guest needs root"
  local root=$scratch/root
  mmdebstrap --quiet --variant=apt --include="$packages" "$suite" "$root" ${MIRROR:+"$MIRROR"}
  cat >"$root/etc/systemd/system/checks.service" <<'UNIT'
[Unit]
After=multi-user.target dev-vdb.device dev-ttyS1.device
SuccessAction=poweroff-force
FailureAction=poweroff-force

[Service]
WorkingDirectory=/opt
Environment=HOME=/root
ExecStart=/bin/sh -c 'tar -xf /dev/vdb && exec bash test/guest/checks.sh >/dev/ttyS1 2>&1'
UNIT
  ln -s ../checks.service "$root/etc/systemd/system/multi-user.target.wants/"
  echo guest >"$root/etc/hostname"
  echo "127.0.0.1 localhost guest" >"$root/etc/hosts"
  : >"$root/etc/resolv.conf"

  mkdir -p "$cache.partial"
  cp -L "$root/vmlinuz" "$root/initrd.img" "$cache.partial"
  mke2fs -q -F -t ext4 -d "$root" "$cache.partial/root.ext4" 8G
  mv "$cache.partial" "$cache"
}

fail() {
  echo "run.sh: error: $1" >&2
  exit 1
}

main "$@"
