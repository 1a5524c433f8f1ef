#!/bin/bash
# Stands in for systemctl and journalctl. It runs the unit's command with its user, capabilities, mounts and writable
# paths, as systemd.exec(5) describes them. It restarts nothing. test/guest runs the unit under the real systemd.
unit=/etc/systemd/system/proa.service
log=/run/case/journal
setting() { sed -n "s/^$1=//p" $unit; }
is_active() { [[ -n $pid && -e /proc/$pid ]]; }
pid=$(cat /run/case/service.pid 2>/dev/null)

start() {
  if ! mountpoint -q /srv/share && grep -E '^[A-Za-z]+=.*/srv/share' $unit; then
    echo 'the unit depends on a share that is down'
    exit 1
  fi
  : >$log
  setsid unshare --mount "$0" sandbox >>$log 2>&1 3>&- &
  pid=$!
  echo $pid >/run/case/service.pid
  while is_active && ! grep -q ' serving http' $log; do sleep 0.1; done
}

sandbox() {
  local path name capabilities=-all
  for path in $(setting BindPaths); do
    [[ $path == -* && ! -e ${path#-} ]] || mount --rbind "${path#-}" "${path#-}" || exit
  done
  if [[ $(setting ProtectSystem) == strict && "$(setting BindPaths) " != *'-/srv '* ]]; then
    for path in /srv /srv/*/disk; do mount -o remount,bind,ro "$path"; done
  fi
  mount -t tmpfs none /tmp
  for name in $(setting CapabilityBoundingSet); do capabilities+=,+${name#CAP_}; done
  cd /
  umask "$(setting UMask)"
  exec env -i PATH="$PATH" AWS_EC2_METADATA_DISABLED=true $(env | grep ^BUN_JSC_) $(setting Environment) \
    setpriv --reuid "$(setting User)" --regid "$(setting User)" --clear-groups --no-new-privs --inh-caps=-all \
    --bounding-set="${capabilities,,}" $(setting ExecStart)
}

case $* in
  sandbox) sandbox ;;
  'start --no-block proa') start >&2 ;;
  'start proa') start; cat $log; is_active ;;
  'stop proa') ! is_active || kill "$pid"; while is_active; do sleep 0.1; done ;;
  --unit=proa*) cat $log ;;
  show*=MainPID*) is_active && echo "$pid" || echo 0 ;;
  show*=SubState*) is_active && echo running || echo failed ;;
  show*=FragmentPath*) echo $unit ;;
  show*=User*) setting User ;;
  show* | enable*) ;;
  *) echo "unknown command: $*" >&2; exit 1 ;;
esac
