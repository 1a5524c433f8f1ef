# The steps of a script. Every step is valid in every state, so that a failing script can lose any of its lines.

# on HOST STEP [ARGUMENT]...: a host that is no member stands for the first member.
on() {
  echo "on $* # at $SECONDS s" >&3
  transcript=
  host=$1
  is_member "$host" || host=${members[0]-a}
  declare -F "step_$2" >/dev/null || fail "unknown step $2"
  "step_$2" "${@:3}"
  check_no_crash
  check_one_cluster
  check_savable
}

# For written scripts: the commands of the last step have printed a match of this pattern.
printed() { [[ $transcript =~ $1 ]] || fail "nothing matches $1 in: $transcript"; }

# Follows the hints first, which may remove $host from the cluster.
when_healthy() {
  if [[ -n $damaged_host ]]; then heal; elif [[ -n $is_disturbed ]]; then heal briefly; fi
  is_member "$host" || host=${members[0]}
}

# create plain|init NODES USER
step_create() {
  local each servers= id=0
  for each in "${hosts[@]}"; do runner[$each]=$3; done
  if [[ $1 == init ]]; then
    members=(a)
    first_start --init --advertise "${address[a]}"
    must collect_start
    for host in "${hosts[@]:1:$2-1}"; do join_cluster; done
  else
    members=("${hosts[@]:0:$2}")
    for each in "${members[@]}"; do servers+=";$((++id)),${address[$each]}:4001"; done
    id=0
    for host in "${members[@]}"; do first_start --id $((++id)) --servers "${servers#;}"; done
  fi
  heal briefly
}

step_follow_hints() { [[ -z $is_disturbed ]] || heal; }
step_start() { is_running "$host" || verified_start; }
step_stop() { ! is_running "$host" || must proa node stop --timeout 60s; }
step_kill() { kill_node; }
step_power_cut() { kill_all; }

# write SPACE BYTES
step_write() {
  local space=$1 each
  has_quorum || [[ -n $damaged_host ]] || when_healthy
  has_quorum || return 0
  if [[ " ${spaces[*]} " != *" $space "* ]]; then
    when_healthy
    await "the space $space" try_change space create "$space"
    spaces+=("$space")
    has_quorum
  fi
  local label="<$space/$((++writes))/$2>" path=/v1/spaces/$space/kv/k$writes
  has_missed_writes=$is_disturbed
  value_of "$label" | http "$peer" "$path" -X PUT --data-binary @- -o /dev/null || return 0
  echo "$label" | sort -o /run/case/owed - /run/case/owed
  [[ -z $is_disturbed ]] || return 0
  for each in "${members[@]}"; do await "$label on $each" http "$each" "$path" -o /dev/null; done
}

# A replay of this transaction has to read the values of the space.
step_compare_values() {
  local put='[{"op":"put","key":"compared","value":"1"}]'
  has_quorum || return 0
  has_missed_writes=$is_disturbed
  http "$peer" "/v1/spaces/$1/txn" -o /dev/null -d '{"compare":[{"prefix":"k","is":">","value":"0"}],"then":'"$put}"
}

# Writes more entries than --snapshot-entries.
step_snapshot() {
  local space
  has_quorum || return 0
  has_missed_writes=$is_disturbed
  for space in "${spaces[@]}"; do http "$peer" "/v1/spaces/$space/kv/other/[1-31]" --fail-early -X PUT -d 1 >/dev/null; done
  [[ -n $damaged_host ]] || await 'the end of the snapshots' not compgen -G "${data[$peer]}/snapshots/*.tmp" >/dev/null
}

step_remove_space() {
  when_healthy
  [[ " ${spaces[*]} " == *" $1 "* ]] || return 0
  await "the removal of $1" eval "proa space rm $1 --yes || ((status == 5))"
  sed -i "\\,^<$1/,d" /run/case/owed
  heal briefly
}

# The file is private, and belongs to a person even if root runs the node.
write_configuration() {
  local file=/srv/$host/etc/node.toml owner=${runner[$host]}
  [[ $owner != root ]] || owner=ada
  shell "echo 'etcd_port = 2390' >$file; chmod 600 $file; chown $owner $file"
}

# change_flags [FLAG VALUE]...
step_change_flags() {
  local flags=() setting
  when_healthy
  step_stop
  while (($# > 0)); do
    setting=$2
    case $1 in
      --config) write_configuration; setting=/srv/$host/etc/$2 ;;
      --audit-log) install -d -m 777 "/srv/$host/logs"; setting=/srv/$host/logs/$2 ;;
    esac
    chosen[$host ${1#--}]=$setting
    flags+=("$1" "$setting")
    shift 2
  done
  proa node start --existing "${flags[@]}" || { fix_in_place "$output" && must proa node start --existing "${flags[@]}"; }
  must collect_start
  is_running "$host" || fail "valid flags are refused: $output"
  [[ $host != "$service_host" ]] || hand_over
  check_settings
}

step_check_settings() { ! is_in_service "$host" || [[ -n $damaged_host ]] || check_settings; }

# mistake ARGUMENT...: a command that must be refused. SECRET stands for the text of a private key.
step_mistake() {
  if [[ $1 == cluster ]]; then
    when_healthy
    local before=$(cluster_state)
    proa "$@" && fail "proa $* is not refused: $output"
    [[ $before == "$(cluster_state)" ]] || fail "the refused proa $* has changed $before to $(cluster_state)"
    return
  fi
  local earlier=${trouble[$host]-} words=("${@//DIR/${data[$host]}}")
  [[ -s ${data[$host]}/identity.json ]] || return 0
  [[ $* != *'--cluster '* || ${first_flags[$host]} != *--join* ]] || return 0 # it takes the name from the cluster
  if [[ $* == *SECRET* ]]; then
    [[ -e tls/ca.key ]] || must proa cert ca
    sed -n 3p tls/ca.key >>/run/case/secrets
    words=("${words[@]//SECRET/$(<tls/ca.key)}")
  fi
  proa "${words[@]}" && fail "proa $* is not refused: $output"
  trouble[$host]=$earlier
}

# The hosts share one /etc, so only one of them has a service.
step_install_service() {
  when_healthy
  host=${service_host:-$host}
  hand_over
}

hand_over() {
  must proa node install --timeout 10m
  service_host=$host
  runner[$host]=$(systemctl show --property=User proa)
  is_disturbed=1
  find_process || fail "the installed service runs no node"
}

step_schedule_backups() {
  when_healthy
  mountpoint -q /srv/share || mount -t tmpfs -o mode=777 none /srv/share
  install -d -m 777 /srv/share/proa
  await 'the backup schedule' try_change cluster set backup_to=/srv/share/proa backup_recipients=none
}

step_lose_share() { ! mountpoint -q /srv/share || shell 'umount -l /srv/share'; }

step_upgrade() {
  local old=/srv/opt/$((version++))
  install_version
  shell "umount -l $old/proa; rm -r $old"
}

step_copy_directory() {
  when_healthy
  shell "rm -rf /srv/$host/copy; cp -a ${data[$host]} /srv/$host/copy 2>/dev/null"
}

step_rehearse() { with_undo fault_then_start "$@"; }
step_rehearse_running() { with_undo start_then_fault "$@"; }

step_damage() {
  [[ $1 != full && $1 != no_inodes || -n $damaged_host ]] || when_healthy
  prepare_damage
  [[ $1 == full || $1 == no_inodes ]] || kill_node
  apply_fault "$@"
  accept_loss
}

# Any number of hosts may lose their disks, because a node on an empty disk does not vote.
step_lose_disk() {
  [[ -z $damaged_host ]] || when_healthy
  empty_disk
  has_missed_writes=1
  accept_loss
}

step_replace_host() {
  step_lose_disk
  shell "rm -rf /srv/$host/home/*/.[a-z]*"
}

# As a boot script does. On an empty disk, that command asks for a new cluster unless the host knows a running one.
step_repeat_first_start() {
  local records=(/srv/"$host"/home/"${runner[$host]}"/.local/state/proa/members/*)
  ! is_running "$host" && has_quorum "$host" && ((${#records[@]} > 0)) || return 0
  [[ ${first_flags[$host]} != *--join* || -d ${data[$host]} ]] || return 0
  forget_settings
  proa node start ${first_flags[$host]} && return 0
  [[ ${trouble[$host]} == *'--reset-settings to drop them'* ]] && proa node start ${first_flags[$host]} --reset-settings
}

step_add_host() {
  when_healthy
  for host in "${hosts[@]}"; do is_member "$host" || { join_cluster; return; }; done
}

step_lead_by_newest() {
  when_healthy
  host=${members[-1]}
  await "$host to lead" try_change leader transfer --to "${node_id[$host]}"
}

# remove_host running|stopped: a later start on the old disk must fail, and name the removal.
step_remove_host() {
  when_healthy
  ((${#members[@]} > 1)) || return 0
  [[ $1 == running || ${#members[@]} == 2 ]] || step_stop
  change_members cluster remove "${node_id[$host]}" --yes
  members=(${members[*]/$host/})
  kill_node
  uninstall_service
  proa node start --existing
  collect_start
  [[ ${trouble[$host]} == *removed* ]] || fail "the start of a removed node does not name the removal: $output"
  empty_disk
}

step_back_up() {
  when_healthy
  await 'a backup' try_change backup save backup.snapshot
  [[ -z $(labels <backup.snapshot | comm -13 - /run/case/owed) ]] || fail "the backup lacks acknowledged values"
  as=root must proa backup info backup.snapshot
}

step_restore() { [[ ! -e backup.snapshot ]] || restore_file backup.snapshot; }

step_recover() {
  [[ -z $damaged_host && -d ${data[$host]} ]] || when_healthy
  recover_node
}

# take_advice PATTERN: runs the doctor's command for a finding that leaves the cluster healthy.
step_take_advice() {
  when_healthy
  proa doctor --timeout 10s
  local command=$(grep -m 1 "$1.* → " <<<"$output")
  command=${command#* → }
  if [[ $command =~ ^proa\ node\ stop\ --data\ /srv/(.) ]]; then
    host=${BASH_REMATCH[1]}
    uninstall_service
    rm -rf /srv/*/copy
    local restart=${command%; on a new host*}
    restart=${restart//NEW_DIRECTORY/${data[$host]}2}
    must eval "${restart/HOST/${address[$host]}}"
    must collect_start
  fi
  [[ ! $command =~ on\ a\ new\ host|proa\ cluster\ add ]] || step_add_host
}
