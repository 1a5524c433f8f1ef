#!/usr/bin/env bash
# Runs in the guest of run.sh, as root. Follows the manual to deploy three nodes with systemd and with Compose, and
# applies the same faults to both. Each deployment defines the functions `<deployment>_*` that the faults call.
set -Eeuo pipefail
export NO_COLOR=1

memory_limit_mib=256

main() {
  trap 'echo "FAILED: line $LINENO: $BASH_COMMAND"; "${deployment}_logs"' ERR
  echo "Linux $(uname -r), $(systemctl --version | sed -n 1p), $(docker --version), $(dist/proa version)"
  read -ra deployments <parts
  for deployment in "${deployments[@]}"; do
    "${deployment}_start"
    eventually is_healthy
    client -q put greeting hello
    passed "three nodes form a cluster with TLS and users"
    check_killed_leader
    "${deployment}_check_procedures"
    check_memory_limit # last, because replaying its writes takes minutes under emulation
    "${deployment}_stop"
  done
  echo "All checks passed"
}

check_killed_leader() {
  local host pid
  host=$(leader_host)
  pid=$("${deployment}_pid" "$host")
  kill -KILL "$pid"
  eventually has_new_process "$host" "$pid"
  eventually is_healthy
  has_greeting
  passed "the leader returns after SIGKILL"
}

check_memory_limit() {
  local pid cgroup status=0 count=0
  pid=$("${deployment}_pid" 3)
  cgroup=/sys/fs/cgroup$(cut -d: -f3 "/proc/$pid/cgroup")
  "${deployment}_limit" 3 "$memory_limit_mib"
  [ "$(cat "$cgroup/memory.max")" = $((memory_limit_mib << 20)) ]

  # Each round writes 10 MB of values that are too small to leave memory. Exit code 3 is the rejection; without it, the rounds exceed the limit.
  for key in {1..20000}; do printf '%s=%0500d\n' "K$key" 0; done >fill.env
  while [ "$status" = 0 ] && ((count * 10 < memory_limit_mib * 2)); do
    count=$((count + 1))
    client -q kv import - --from env --prefix "fill/$count/" <fill.env || status=$?
  done
  [ "$status" = 3 ]
  client cluster status --json | jq -e 'any(.alarms[]; .kind == "NOMEMORY")' >/dev/null
  has_greeting
  grep -qx 'oom_kill 0' "$cgroup/memory.events"
  [ "$("${deployment}_pid" 3)" = "$pid" ]
  passed "a limit of $memory_limit_mib MiB rejects writes in round $count, and the kernel kills nothing"

  "${deployment}_limit" 3 2048
  eventually client put after limit
  eventually is_healthy
  passed "writes resume when the limit is raised"
}

# Host 1 runs proa.service, and hosts 2 and 3 run instances of the template.

systemd_start() {
  install -m 755 dist/proa /usr/local/bin/
  install -m 644 deploy/systemd/proa.service /etc/systemd/system/
  install -m 644 deploy/systemd/proa.service /etc/systemd/system/proa@.service
  install -D -m 644 deploy/systemd/proa.conf /etc/sysusers.d/proa.conf && systemd-sysusers
  openssl rand -hex 32 >token
  install -D -m 640 -g proa token /etc/proa/token
  for host in 1 2 3; do
    echo "127.0.0.1$host proa-$host" >>/etc/hosts
    cat >"/etc/proa/node${host#1}.toml" <<CONFIG
init = true
join = ["proa-1", "proa-2", "proa-3"]
advertise = "proa-$host"
token_file = "/etc/proa/token"
listen = "127.0.0.1$host"
listen_client = "127.0.0.1$host"

[audit]
log = "/var/log/proa${host#1}/audit.jsonl"
CONFIG
  done
  systemctl daemon-reload
  timeout 600 systemctl -q enable --now proa proa@2 proa@3
}

systemd_check_procedures() {
  local pid
  pid=$(systemd_pid 2)
  systemctl reload proa@2
  eventually journalctl -u proa@2 --grep "configuration reloaded"
  [ "$(systemd_pid 2)" = "$pid" ]
  passed "systemctl reload keeps the process"

  kill -STOP "$pid"
  eventually has_new_process 2 "$pid"
  eventually is_healthy
  passed "the watchdog restarts a stalled node"

  systemctl stop proa proa@2 proa@3
  [ "$(systemctl show -P Result proa proa@2 proa@3 | grep -cx success)" = 3 ]
  chown root /var/lib/proa2/raft.db /var/log/proa/audit.jsonl
  timeout 600 systemctl start proa proa@2 proa@3
  has_greeting
  [ -s /var/log/proa/audit.jsonl ]
  passed "all units stop cleanly, and start again with their data, even if root owns a file"

  systemd_proa context export | dist/proa -q context import -
  [ "$(dist/proa get greeting --timeout 2m)" = hello ]
  dist/proa -q context use --none
  passed "another user connects with an exported context"

  systemd_proa backup save - --timeout 5m >backup.snapshot
  systemd_lose_hosts 2 3
  systemd_proa -q node recover --yes --config /etc/proa/node.toml --data /var/lib/proa
  systemd_rejoin
  passed "the cluster is recovered from one host"

  systemd_lose_hosts 1 2 3
  systemd_proa -q backup restore - --config /etc/proa/node.toml --data /var/lib/proa --timeout 5m <backup.snapshot
  systemd_rejoin
  passed "the cluster is restored from a backup"
}

systemd_lose_hosts() {
  systemctl stop proa proa@2 proa@3
  for host; do find "/var/lib/proa${host#1}" -mindepth 1 -delete; done
}

systemd_rejoin() {
  timeout 600 systemctl start proa proa@2 proa@3
  eventually is_healthy
  has_greeting
}

systemd_stop() { systemctl -q disable --now proa proa@2 proa@3; }
systemd_proa() { sudo -Hu proa /usr/local/bin/proa "$@"; }
systemd_unit() { if [ "$1" = 1 ]; then echo proa; else echo "proa@$1"; fi; }
systemd_pid() { systemctl show -P MainPID "$(systemd_unit "$1")"; }
systemd_limit() { systemctl set-property --runtime "$(systemd_unit "$1")" "MemoryMax=$2M"; }
systemd_logs() { journalctl --no-pager -n 80 -u 'proa*'; }

compose_start() {
  local image
  echo "PROA_JOIN_TOKEN=$(openssl rand -hex 32)" >deploy/compose/.env
  image=$(compose config --images | sed -n 1p)
  skopeo copy -q oci:./image:latest "docker-daemon:$image"
  compose_up
}

compose_check_procedures() {
  compose down
  compose_up
  has_greeting
  passed "new containers start with the data of their volumes"

  compose cp proa-1:/data/pki/ca.crt .
  dist/proa wait ready -q -e https://127.0.0.1:5002 --ca ca.crt --timeout 1m
  passed "a published port serves a client outside the containers"
}

# `up --wait` would give up on a container that starts slowly and is unhealthy for a while.
compose_up() { compose up -d && eventually compose_is_healthy; }
compose_is_healthy() { [ "$(docker ps -q --filter health=healthy | wc -l)" = 3 ]; }
compose_stop() { compose down --volumes; }
compose() { docker compose --progress quiet --project-directory deploy/compose "$@"; }
compose_proa() { docker exec -i proa-proa-1-1 proa "$@"; }
compose_pid() { docker inspect -f '{{.State.Pid}}' "proa-proa-$1-1"; }
compose_limit() { docker update --memory "$2m" --memory-swap "$2m" "proa-proa-$1-1" >/dev/null; }
compose_logs() { compose ps -a && compose logs --tail 30; }

# Emulation is many times slower than the hardware, hence the timeout.
client() { "${deployment}_proa" --timeout 2m "$@"; }
is_healthy() { client cluster status --json | jq -e '.health == "healthy" and .voters_active == 3'; }
has_greeting() { [ "$(client get greeting)" = hello ]; }
passed() { echo "ok $deployment: $1 (${SECONDS} s)"; }

leader_host() {
  client cluster status --json | jq -er '.nodes[] | select(.role == "leader") | .service | capture("^proa-(?<n>.)").n'
}

has_new_process() {
  local pid
  pid=$("${deployment}_pid" "$1")
  [ "$pid" != 0 ] && [ "$pid" != "$2" ]
}

eventually() {
  local deadline=$((SECONDS + 300))
  until "$@" >last 2>&1; do
    ((SECONDS < deadline)) || { cat last && return 1; }
    sleep 2
  done
}

main
