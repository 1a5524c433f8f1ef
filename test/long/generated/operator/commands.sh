# Runs and judges commands. `proa` is a function, so the text of a hint gets the same checks as a step.
# Each command leaves its output in $output, and its exit status in $status.

proa() {
  trace "$host\$ proa $*"
  case "$1 ${2-}" in
    'node start') start_node on_host "$@" --detach --timeout 1h ;;
    'node stop') run_locally "$@" && forget_process ;;
    'node install') as=root run_locally "$@" ;;
    'node repair') run_repair "$@" ;;
    'node recover' | 'backup restore' | 'backup info' | 'log '* | 'config '*) run_locally "$@" ;;
    *) if [[ $* == *--data* ]]; then run_locally "$@"; else capture as_client "$@"; fi ;;
  esac
}

must() { "$@" || fail "$* exits with $status: $output"; }

capture() {
  output=$("$@" 2>&1 3>&-)
  status=$?
  [[ -z $VERBOSE ]] || trace "  exit $status: $output"
  check_output "$output"
  return $status
}

# Runs the executable as the user $as, by default the user of the node.
on_host() {
  local user=${as:-${runner[$host]}}
  HOME=/srv/$host/home/$user PROA_DATA=${data[$host]} setpriv --reuid "$user" --regid "$user" --clear-groups proa "$@"
}

as_client() {
  local each endpoints=
  for each in "${members[@]}"; do endpoints+=,${address[$each]}:5001; done
  [[ $scheme == http ]] || local -x PROA_CERT=/srv/admin/root.crt
  HOME=/srv/admin PROA_ENDPOINTS=${endpoints#,} PROA_TIMEOUT=60s command proa "$@"
}

# http HOST PATH [OPTION]...: a request costs a tenth of the CPU time of a command.
http() {
  local tls=()
  [[ $scheme == http ]] || tls=(--cacert /srv/admin/ca.crt --cert /srv/admin/root.crt --key /srv/admin/root.key)
  curl -sf --max-time 120 "${tls[@]}" "${@:3}" "$scheme://${address[$1]}:5001$2"
}

# A command that needs no connection must not ask for the password of $PROA_USER.
run_locally() {
  local before=$(fingerprint)
  PROA_USER=ada capture on_host "$@"
  [[ $status == 0 || $output != *PROA_PASSWORD* ]] || fail "the local command proa $* asks for a password: $output"
  [[ $output != *'The service is installed, but'* ]] || fail "the service does not start: $output"
  if ((status != 0)) || [[ $* =~ ^(log|config|backup\ (save|info)) ]]; then check_unchanged "$before" "proa $*"; fi
  return $status
}

run_repair() {
  capture on_host "$@" --timeout 60s && forget_process
}

# start_node COMMAND...: returns when the node has opened its ports or was refused, because readiness may need other nodes.
start_node() {
  [[ $* =~ --data\ ([^ ]+) ]] && data[$host]=${BASH_REMATCH[1]}
  is_running "$host" || forget_process
  local before=$(fingerprint) report=/run/case/start-$host
  if is_running "$host"; then
    capture "$@" && fail "a second process has started on ${data[$host]}"
    check_unchanged "$before" "$*"
    return 1
  fi
  rm -f /srv/"$host"/home/*/.local/state/proa/*.log
  "$@" >"$report" 2>&1 3>&- &
  waiter[$host]=$!
  trouble[$host]=
  await "the start on $host" has_start_ended
  if ! is_running "$host"; then
    collect_start
    [[ $output != *' serving http'* || $output == *'cannot apply entry'* ]] || return 0
    # The checks of a start apply no entries (docs/internals/design.md#startup).
    [[ $output =~ cannot\ apply\ entry && $output != *': log entry'* ]] || check_unchanged "$before" "a refused start"
    return 1
  fi
  file_field node_id "${data[$host]}/identity.json" && node_id[$host]=$value
  ((node_id[$host] <= last_id)) || last_id=${node_id[$host]}
  [[ $* != *--init* || -n $cluster_id && $scheme == https ]] || fetch_certificates
  check_one_cluster
}

has_start_ended() {
  local has_exited=
  is_alive "${waiter[$host]}" || has_exited=1
  find_process || [[ -n $has_exited ]]
}

find_process() { file_field pid "${data[$host]}/node.json" && is_alive "$value" && pid[$host]=$value; }

# Waits for the command that has started the node, and keeps its error for the operator.
collect_start() {
  [[ -n ${waiter[$host]-} ]] || return 0
  await "the end of --detach on $host" not is_alive "${waiter[$host]}"
  wait "${waiter[$host]}"
  status=$?
  waiter[$host]=
  output=$(<"/run/case/start-$host")
  check_output "$output"
  ((status != 0)) || return 0
  trouble[$host]=$(grep -E '^(proa: error|hint):' <<<"$output")
  [[ -z ${trouble[$host]} || $output == *SIGKILL* ]] || trace "  ${trouble[$host]}"
  return $status
}

# The certificate of a host would end with the removal of that host.
fetch_certificates() {
  scheme=https
  cp "${data[$host]}"/pki/ca.crt /srv/admin
  command proa cert client root --dir /srv/admin --ca /srv/admin/ca.crt --ca-key "${data[$host]}"/pki/ca.key --quiet ||
    fail "cannot issue the certificate of the administrator"
  sed -sn 3p "${data[$host]}"/pki/*.key >>/run/case/secrets
}

# Call this when the node's process is meant to end.
forget_process() {
  await "the end of the node on $host" not is_running "$host"
  collect_start
  check_output "$(log_of "$host")"
  pid[$host]=
  trouble[$host]=
  is_disturbed=1
}

kill_node() {
  is_running "$host" && shell "kill -9 ${pid[$host]}"
  forget_process
}

kill_all() {
  local host
  for host in "${hosts[@]}"; do [[ -z ${pid[$host]-} ]] || kill_node; done
}

# Runs a line as root.
shell() {
  trace "$host# $1"
  eval "$1"
}
