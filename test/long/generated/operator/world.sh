# The hosts of the generated operator. A script of steps sources this file, and needs root and the executable in $PROA.
# The script then runs again with private mounts, network and process ids, so it leaves nothing behind.
#
#     /srv/HOST/disk        a small file system with the data directory
#     /srv/HOST/etc, logs   the configuration file and the audit log
#     /srv/admin            the operator's machine, with certificates and backups
#     /srv/share            the mount for scheduled backups
#     /run/case             what the checks record

if [[ $$ != 1 || ${1-} != isolated ]]; then
  exec unshare --mount --net --pid --fork --mount-proc --kill-child \
    env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin PROA="$(realpath "${PROA:-dist/proa}")" VERBOSE="${VERBOSE-}" \
    $(env | grep ^BUN_JSC_) bash "$0" isolated </dev/null
fi

library=$(dirname "${BASH_SOURCE[0]}")
# Whole names, so that the release check sees the dependencies.
for part in commands.sh invariants.sh procedures.sh hints.sh faults.sh steps.sh; do . "$library/$part"; done

hosts=(a b c d)
declare -A address=([a]=127.0.0.11 [b]=127.0.0.12 [c]=127.0.0.13 [d]=127.0.0.14)
# By host: the data directory, the user that runs the node, the node's id, and the flags of its first start.
declare -A data runner node_id first_flags
# By host: the node's process, the command that waits for its readiness, and the error of its last start.
declare -A pid waiter trouble
# By "HOST FLAG": the values that the node must remember.
declare -A chosen
members=()
spaces=(default)
# The host on which commands run.
host=a
service_host=
# Empty while a step has asked for a new cluster.
cluster_id=
scheme=http
last_id=0
version=1
writes=0
# What has happened since the cluster was last healthy.
is_disturbed=
has_missed_writes=
damaged_host=

create_world() {
  local each user
  ip link set lo up
  mount -t tmpfs -o mode=755 none /run
  mkdir -p /run/{case,systemd/system,etc/systemd/system,srv/{bin,admin,share,tmp}}
  touch /run/case/{proa,owed,secrets,rescues} && mkfifo /run/case/never
  mount --bind -o ro "$PROA" /run/case/proa
  install "$library/systemctl.sh" /run/srv/bin/systemctl
  for each in /etc/{alternatives,ld.so.cache}; do [[ ! -e $each ]] || cp -a $each /run/etc; done
  mount --bind /run/etc /etc
  mount --bind /run/srv /srv
  for each in root:0 proa:900 ada:1000; do
    echo "${each%:*}:x:${each#*:}:${each#*:}::/nonexistent:/bin/sh" >>/etc/passwd
    echo "${each%:*}:x:${each#*:}:" >>/etc/group
  done
  echo '127.0.0.1 localhost' >/etc/hosts
  echo 'none /srv/share tmpfs nofail' >/etc/fstab
  ln -s systemctl /srv/bin/journalctl
  ln -s /bin/true /srv/bin/systemd-sysusers
  chmod 777 /srv/{admin,tmp}
  mount -t tmpfs -o mode=777 none /srv/share
  for each in "${hosts[@]}"; do
    mkdir -p /srv/$each/{disk,etc,logs}
    chmod 777 /srv/$each/logs
    mount -t tmpfs -o size=1g,nr_inodes=1000,mode=777 none /srv/$each/disk
    for user in root proa ada; do install -d -o $user /srv/$each/home/$user; done
    data[$each]=/srv/$each/disk/data
  done
  install_version
  cd /srv/admin
}

# Each version has its own folder, and a link selects the current version.
install_version() {
  install -D /dev/null /srv/opt/$version/proa
  mount --bind /run/case/proa /srv/opt/$version/proa
  ln -sfn /srv/opt/$version/proa /srv/bin/proa
}

trace() { echo "  $*" >&3; }

fail() {
  echo "FAILED: $*" >&3
  [[ -z $VERBOSE ]] || tail -n 25 /dev/null /srv/*/home/*/.local/state/proa/*.log >&3
  exit 1
}

# await WHAT COMMAND...: fails if the nodes have logged nothing new for 300 attempts, which take longer on a slow machine.
await() {
  local what=$1 attempts=0 pause=0.05 progress= latest
  shift
  until "$@"; do
    if ((++attempts % 300 == 0 || attempts == 20)); then
      latest=$(cat /srv/*/home/*/.local/state/proa/*.log | tr -d 0-9 | sort -u | wc -l)
      [[ $latest != "$progress" ]] || fail "gave up waiting for $what"
      progress=$latest
    fi
    ((attempts < 20)) || pause=0.2
    read -rt $pause <>/run/case/never || true # sleeps without a process
  done
}

not() { ! "$@"; }
is_alive() { [[ -n $1 && -e /proc/$1 ]]; }
is_running() { is_alive "${pid[$1]-}"; }
is_member() { [[ " ${members[*]} " == *" $1 "* ]]; }
is_in_service() { is_running "$1" && [[ ! -e ${data[$1]}/quarantine.json ]]; }
log_of() { cat /srv/"$1"/home/*/.local/state/proa/*.log; }

# has_quorum [HOST]: whether a majority is in service without that host. Sets $peer to one of its hosts.
has_quorum() {
  local each count=0
  peer=
  for each in "${members[@]}"; do
    [[ $each != "${1-}" ]] && is_in_service "$each" || continue
    peer=${peer:-$each}
    count=$((count + 1))
  done
  ((2 * count > ${#members[@]}))
}

# field NAME JSON: sets $value to the first number, boolean or simple string of that name.
field() {
  value=
  [[ $2 =~ \"$1\":\ ?\"?([^\",}[:space:]]*) ]] && value=${BASH_REMATCH[1]}
}

file_field() { [[ -f $2 ]] && field "$1" "$(<"$2")"; } 2>/dev/null

umask 022
set -eu
create_world
set +e -o pipefail
shopt -s nullglob
exec 3>&1
export PATH=/srv/bin:$PATH TMPDIR=/srv/tmp AWS_EC2_METADATA_DISABLED=true
# The namespace would end the nodes too, but without adding their CPU time to that of the script.
trap 'for each in ${pid[*]-}; do while kill -9 $each 2>/dev/null; do sleep 0.05; done; done' EXIT
