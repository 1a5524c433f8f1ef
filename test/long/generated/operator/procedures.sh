# The procedures of the manual, which steps and hints refer to. Each runs on $host.

usual_flags='--memory small --snapshot-entries 20 --snapshot-size 1MiB'

first_start() {
  first_flags[$host]="$* $usual_flags"
  must proa node start ${first_flags[$host]}
}

restart_node() {
  if [[ $host == "$service_host" && -d ${data[$host]} ]]; then
    trace "$host# systemctl start proa"
    start_node systemctl start proa
  else
    eval "${start_command:-proa node start --existing}"
  fi
}

uninstall_service() {
  [[ $host == "$service_host" ]] || return 0
  shell 'rm /etc/systemd/system/proa.service'
  service_host=
}

empty_disk() {
  kill_node
  uninstall_service
  forget_settings
  free_disk
  shell "rm -rf /srv/$host/disk/* /srv/$host/logs/* /srv/$host/copy"
}

# A change of members can time out or meet an election. The manual says to repeat it.
change_members() {
  rm -rf /srv/*/copy
  await "proa $*" try_change "$@"
}

try_change() {
  proa "$@" || [[ $output == *already* ]] && return
  ((status == 3 || status == 4)) || fail "proa $* exits with $status: $output"
  return 1
}

# join_cluster [COMMAND]: joins with an empty directory, in place of any member at this address.
join_cluster() {
  local command=${1:-'PROA_JOIN_TOKEN=TOKEN proa node start --join HOST'} id=$((last_id + 1))
  has_quorum "$host"
  local contact=${address[$peer]}
  empty_disk
  command=${command/HOST/$contact}
  if [[ $scheme == https ]]; then
    change_members token create --json
    field token "$output"
    echo "$value" | tee -a /run/case/secrets >/srv/"$host"/etc/token
    first_flags[$host]="--join $contact --token-file /srv/$host/etc/token --advertise ${address[$host]} $usual_flags"
    must eval "${command/=TOKEN/=$value} --advertise ${address[$host]} $usual_flags"
  else
    ! is_member "$host" || change_members cluster remove "${node_id[$host]}" --yes
    change_members cluster add $id "${address[$host]}:4001" --learner
    first_flags[$host]="--id $id --join $contact $usual_flags"
    must eval "${command#*=TOKEN } --id $id $usual_flags"
    change_members cluster promote $id
  fi
  must collect_start
  is_member "$host" || members+=("$host")
}

# From now on, $host is the only member of a new cluster.
abandon_cluster() {
  local survivor=$host host
  kill_all
  for host in "${members[@]}"; do [[ $host == "$survivor" ]] || empty_disk; done
  rm -rf /srv/*/copy
  members=("$survivor")
  cluster_id=
}

# Runs the start that the last command has printed.
start_as_printed() {
  [[ $output =~ proa\ node\ start[^$'\n']* ]] || fail "the output names no start: $output"
  local command=${BASH_REMATCH[0]}
  [[ $output != *'add --init --advertise HOST'* ]] || command+=" --init --advertise ${address[$host]}"
  first_flags[$host]="--existing $usual_flags"
  eval "$command $usual_flags" && collect_start
}

restore_file() {
  abandon_cluster
  empty_disk
  chmod a+r "$1"
  labels <"$1" >/run/case/owed
  scheme=http
  must proa backup restore "$1" --id 1 --servers "1,${address[$host]}:4001"
  must start_as_printed
}

recover_node() {
  abandon_cluster
  accept_loss
  free_disk
  proa node recover && fail "a recovery needs no confirmation"
  [[ $output =~ may\ be\ lost.*to\ continue\ anyway:\ (.*) ]] || fail "the recovery does not state its risk: $output"
  must eval "${BASH_REMATCH[1]}"
  start_as_printed
}

# Nothing can be read from the members.
start_over() {
  [[ ! -s /run/case/owed ]] || fail "the hints give up data that can be saved:" $(</run/case/owed)
  if [[ -e backup.snapshot ]]; then
    restore_file backup.snapshot
    return
  fi
  abandon_cluster
  empty_disk
  scheme=http
  first_start --id 1 --servers "1,${address[$host]}:4001"
}
