#!/usr/bin/env bash
# Measures the CPU time (user and system, with child processes) of the commands that scripts call in loops, beside etcdctl and an
# empty Bun executable. Each runs against one node on this machine, in plain text and with TLS and a client certificate. All programs
# take turns, so other load affects them alike. Prints one JSON line for each command, with medians in milliseconds. The last line
# has the CPU time and the elapsed time from the start of a new single node until it has served a put over the etcd API.
# usage: bench/start_up.sh [RUNS [EARLIER_BUILD]]     needs etcd (Debian: etcd-server etcd-client), python3, bun and a built dist/proa
set -euo pipefail
runs=${1:-50}
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
pids=()
stop() {
  for pid in "${pids[@]}"; do kill "$pid" 2>/dev/null || true; done
  wait
  rm -rf "$work"
}
trap stop EXIT

mkdir "$work/bin"
cp "$root/dist/proa" "$(command -v etcdctl)" "$(command -v etcd)" "$work/bin"
if [ $# -ge 2 ]; then cp "$2" "$work/bin/earlier"; fi
touch "$work/empty.ts"
(cd "$work" && bun build empty.ts --compile --aot --trim --outfile=built >/dev/null && cp built bin/empty)
# A file that was just written starts up to 15% faster than one that was read from disk, so the copies leave the page cache.
for program in "$work"/bin/*; do sync "$program" && dd if="$program" iflag=nocache count=0 status=none; done

unset "${!PROA_@}" "${!ETCD@}" "${!XDG_@}"
read -ra ports < <(python3 -c 'import socket; print(*(s.getsockname()[1] for s in [socket.create_server(("127.0.0.1", 0)) for _ in range(11)]))')
proa() { HOME="$work/$1" "$work/bin/proa" "${@:2}" >/dev/null; }
start_proa() {
  mkdir "$work/$1"
  HOME="$work/$1" "$work/bin/proa" node start --data "$work/$1/node" "${@:2}" >"$work/$1/node.log" 2>&1 &
  pids+=($!)
}
start_etcd() {
  local peer="http://127.0.0.1:$3"
  etcd --data-dir "$work/$1/etcd" --listen-client-urls "$2" --advertise-client-urls "$2" --listen-peer-urls "$peer" \
    --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" "${@:4}" >"$work/$1/etcd.log" 2>&1 &
  pids+=($!)
}

start_proa plain --id 1 --servers "1,127.0.0.1:${ports[0]},127.0.0.1:${ports[1]}"
proa plain wait ready --endpoints "127.0.0.1:${ports[1]}" --timeout 30s
start_proa tls --init --advertise "127.0.0.1:${ports[2]},127.0.0.1:${ports[3]}" # saves a context with the certificate of root
for _ in $(seq 300); do if [ -e "$work/tls/.config/proa/contexts.json" ]; then break; fi; sleep 0.1; done
proa tls wait ready --context proa --timeout 30s
pki=$work/tls/node/pki
start_etcd plain "http://127.0.0.1:${ports[4]}" "${ports[5]}"
start_etcd tls "https://127.0.0.1:${ports[6]}" "${ports[7]}" \
  --cert-file "$pki/node.crt" --key-file "$pki/node.key" --trusted-ca-file "$pki/ca.crt" --client-cert-auth

python3 - "$work" "$runs" "${ports[1]}" "${ports[4]}" "${ports[6]}" "${ports[@]:8}" <<'PYTHON'
import glob, json, os, shutil, statistics, subprocess, sys, time, urllib.request

work, runs, proa_port, etcd_port, etcd_tls_port, new_peer_port, new_service_port, new_port = sys.argv[1:]
pki = f"{work}/tls/node/pki"
settings = {
    "plain": {"PROA_ENDPOINTS": f"127.0.0.1:{proa_port}", "ETCDCTL_ENDPOINTS": f"127.0.0.1:{etcd_port}"},
    "tls": {"ETCDCTL_ENDPOINTS": f"https://127.0.0.1:{etcd_tls_port}", "ETCDCTL_CACERT": f"{pki}/ca.crt",
            "ETCDCTL_CERT": f"{pki}/root.crt", "ETCDCTL_KEY": f"{pki}/root.key"},
}
# The arguments of proa and of etcdctl. etcdctl cannot wait for a key, so a script would poll with get.
commands = {
    "put": ("put a 1", "put a 1"),
    "get": ("get a", "get a"),
    "ls": ("ls a", "get a --prefix --keys-only"),
    "lock": ("lock job -- true", "lock job -- true"),
    "wait": ("wait key a", "get a"),
}
warm_up_runs = 3

def cpu_ms(program, words, env):
    path = f"{work}/bin/{program}"
    silence = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
    _, status, usage = os.wait4(os.posix_spawn(path, [path, *words.split()], env, file_actions=silence), 0)
    if status != 0:
        sys.exit(f"{program} {words} failed")
    return (usage.ru_utime + usage.ru_stime) * 1000

for connection, variables in settings.items():
    env = {**os.environ, **variables, "HOME": f"{work}/{connection}"}
    for name, (ours, theirs) in commands.items():
        calls = {"proa": ours, "earlier": ours, "etcdctl": theirs, "empty": ""}
        times = {program: [] for program in calls if os.path.exists(f"{work}/bin/{program}")}
        for _ in range(warm_up_runs + int(runs)):
            for program, measured in times.items():
                measured.append(cpu_ms(program, calls[program], env))
        medians = {f"{program}_ms": round(statistics.median(each[warm_up_runs:]), 1) for program, each in times.items()}
        print(json.dumps({"what": name, "connection": connection, **medians, "load": round(os.getloadavg()[0], 1)}), flush=True)

peer, service, client = (f"127.0.0.1:{port}" for port in (new_peer_port, new_service_port, new_port))
proa_start = f"node start --data data --id 1 --servers 1,{peer},{service} --etcd-port {new_port}"
starts = {
    "proa": proa_start,
    "earlier": proa_start,
    "etcd": f"--data-dir data --listen-client-urls http://{client} --advertise-client-urls http://{client} --listen-peer-urls http://{peer}"
            f" --initial-advertise-peer-urls http://{peer} --initial-cluster default=http://{peer}",
}
direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

def is_put_served():
    try:
        direct.open(f"http://{client}/v3/kv/put", b'{"key": "YQ==", "value": "MQ=="}', timeout=30).close()
        return True
    except OSError:
        return False

def first_put_ms(program):
    home = f"{work}/new"
    os.mkdir(home)
    started = time.monotonic()
    node = subprocess.Popen([f"{work}/bin/{program}", *starts[program].split()], cwd=home, env={**os.environ, "HOME": home},
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        while not is_put_served():
            if node.poll() is not None or time.monotonic() - started > 60:
                sys.exit(f"{program} did not start")
            time.sleep(0.01)
        elapsed = (time.monotonic() - started) * 1000
        return sum(int(open(path).read().split()[0]) for path in glob.glob(f"/proc/{node.pid}/task/*/schedstat")) / 1e6, elapsed
    finally:
        node.kill()
        node.wait()
        shutil.rmtree(home)

times = {program: [] for program in starts if os.path.exists(f"{work}/bin/{program}")}
for _ in range(1 + max(1, int(runs) // 5)):
    for program, measured in times.items():
        measured.append(first_put_ms(program))
medians = {f"{program}_{kind}": round(statistics.median(values), 1)
           for program, each in times.items() for kind, values in zip(["ms", "elapsed_ms"], zip(*each[1:]))}
print(json.dumps({"what": "node start", **medians, "load": round(os.getloadavg()[0], 1)}))
PYTHON
