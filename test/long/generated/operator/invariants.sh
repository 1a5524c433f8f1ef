# What must hold after each command and step. A refused command has changed no file, `log verify` passes exactly if the node
# starts, no value that could be saved is lost, no second cluster appears, and no output has a secret or an internal error.

# The names, owners, modes and contents on the disk of $host. A running node changes its log and snapshots by itself.
fingerprint() {
  if is_running "$host"; then
    cksum "${data[$host]}"/{identity,node}.json
  else
    find /srv/"$host"/{disk,etc,logs} -printf '%p %u %m\n' -type f ! -name filler ! -name '*-reserve' -exec cksum {} + | sort
  fi 2>&1
  cksum /dev/null /etc/systemd/system/*
}

# The members and the replicated settings.
cluster_state() {
  local path
  for path in members settings; do
    await "the $path" http "$host" /v1/$path -o /run/case/state
    grep -oP '"(voters|learners|retired)":\[.*?\]|"(backup|history)_\w+":[^,]*' /run/case/state
  done
}

check_unchanged() {
  local after=$(fingerprint)
  [[ $1 == "$after" ]] || fail "$2 has changed files: $output"$'\n'"$(diff <(echo "$1") <(echo "$after"))"
}

check_output() {
  local secret crash=$'\n +at .*:[0-9]+|[Ii]nternal error|INTERNAL|(Type|Range|Assertion)Error|undefined|\\[object '
  transcript+=$1
  [[ ! $1 =~ $crash ]] || fail "an internal error: $1"
  while read -r secret; do
    [[ $1 != *"$secret"* ]] || fail "the output repeats a secret: $1"
  done </run/case/secrets
}

# Restarts the node with the settings of its last start, and compares the outcome with `log verify`.
# docs/internals/design.md#startup gives the reason for the exceptions.
verified_start() {
  local tolerated='the key |its payload at|raft.db-wal is lost|the newest writes are missing|this node is the only voter|out of service|/pki/.*(is|:) (corrupt|missing)|^"and [0-9]+ more'
  local of_location='file system is read-only|audit log .*its directory is missing'
  proa log verify "${data[$host]}" --json
  local verdict=$output verified=$status
  if restart_node; then
    # A service counts as started before it applies its log, and --detach waits only for the log of the space default.
    if [[ $verdict == *'cannot apply entry'* ]]; then
      await "the end of the node on $host" not is_running "$host"
      check_no_crash
      return 1
    fi
    if ((${#members[@]} == 1)) && ! collect_start && [[ $output == *'cannot apply entry'* ]]; then
      [[ $verdict == *'"refuses_start":true'* ]] || fail "log verify expects a start, but: $output"
      return 1
    fi
    [[ $verdict =~ \"ok\": && $verdict != *'"refuses_start":true'* ]] || fail "the node starts, but log verify says: $verdict"
    ((verified == 0)) || [[ -z $(jq '.problems[]?' <<<"$verdict" | grep -vE "$tolerated") ]] ||
      fail "the node starts, but log verify fails: $verdict"
    return 0
  fi
  [[ $verdict != *'"refuses_start":false'* ]] || fail "log verify expects a start, but: $output"
  [[ $verified != 0 || $output =~ $of_location ]] || fail "log verify passes, but: $output"
  [[ $output != *'run as root: chown'* || $verdict =~ chown|permission ]] || fail "log verify hides the cause: $verdict"
  return 1
}

# Each written value begins with a unique label, `<SPACE/NUMBER/BYTES>`, and a backup holds values uncompressed.
labels() { grep -aoE '<[a-z]+/[0-9]+/[0-9]+>' | sort -u; }

# Prints the labels that `backup save --data` rescues from the disk of $host, as it would be after a crash.
savable_on_host() {
  local directory=${data[$host]} known
  [[ -d $directory ]] || return 0
  if is_running "$host"; then
    directory=/run/case/image
    rm -rf $directory
    kill -STOP "${pid[$host]}"
    cp -a "${data[$host]}" $directory
    kill -CONT "${pid[$host]}"
  fi
  known=/run/case/saved-$(cd "$directory" && find . -type f ! -name '*-reserve' -exec cksum {} + | sort | cksum)
  [[ -e $known ]] || as=root on_host backup save - --data "$directory" 2>>/run/case/rescues | labels >"$known"
  cat "$known"
}

# Prints the labels in /run/case/owed that neither the cluster nor the disk of any member can save.
unsavable() {
  local host missing=$(</run/case/owed)
  [[ -n $is_disturbed ]] || missing=$(http "${members[0]}" /v1/snapshot | labels | comm -13 - /run/case/owed)
  for host in "${members[@]}"; do
    [[ -z $missing ]] || missing=$(savable_on_host | comm -13 - <(echo "$missing"))
  done
  echo "$missing"
}

check_savable() {
  local missing=$(unsavable)
  check_rescues
  [[ -z $missing ]] || fail "acknowledged values can no longer be saved:" $missing
}

# A rescue may fail, but not with an internal error. The rescues run in subshells, which cannot end the script.
check_rescues() {
  local transcript # no step expects these messages
  check_output "$(</run/case/rescues)"
  : >/run/case/rescues
}

# A fault may destroy data. From then on, proa owes what could still be saved directly after the fault.
accept_loss() { unsavable | comm -13 - /run/case/owed | sort -o /run/case/owed; }

value_of() {
  local bytes=${1##*/}
  printf "%s%0${bytes%>}d" "$1" 0
}

# Each member returns each owed value whole.
check_served() {
  local each space label
  for each in "${members[@]}"; do
    for space in "${spaces[@]}"; do
      await "a read of $space on $each" http "$each" "/v1/spaces/$space/kv?prefix=k" -o "/run/case/listing-$space"
    done
    label=$(cat "${spaces[@]/#//run/case/listing-}" | tr '"' '\n' |
      awk -F '[/>]' '/^</ && length($4) == $3 && $4 !~ /[^0]/ { print $1 "/" $2 "/" $3 ">" }' |
      sort | comm -13 - /run/case/owed)
    [[ -z $label ]] || fail "the cluster is healthy, but $each lacks" $label
  done
}

check_one_cluster() {
  local each
  for each in "${hosts[@]}"; do
    is_running "$each" && file_field cluster_id "${data[$each]}/identity.json" || continue
    [[ $value == "${cluster_id:=$value}" ]] || fail "$each runs a second cluster"
    [[ $scheme == http || $(log_of "$each") != *' serving http://'* ]] || fail "$each has dropped TLS"
  done
}

# A node may end by itself only for the reasons in troubleshooting.md, or because its cluster rejects it.
check_no_crash() {
  local host log
  local reasons='disk is full|no space left|registered another data directory|cannot apply entry'
  for host in "${members[@]}"; do
    [[ -n ${pid[$host]-} ]] && ! is_running "$host" || continue
    log=$(log_of "$host"; [[ $host != "$service_host" ]] || cat /run/case/journal)
    [[ $log =~ $reasons ]] || fail "the node on $host has ended: $(tail -n 5 <<<"$log")"
    forget_process
    trouble[$host]=$(grep -E '^(proa: error|hint):' <<<"$log")
  done
}

# The running node, `config print` and the flags of earlier starts agree.
check_settings() {
  local -A used
  local flag key
  await "the report of $host" http "$host" /v1/machine -o /run/case/machine
  file_field election_timeout_ms /run/case/machine
  used[election-timeout]=${value}ms
  ((value % 1000)) || used[election-timeout]=$((value / 1000))s
  used[etcd-port]=$(ss -Hltn src "${address[$host]}" | grep -oP ':\K23\d\d\b')
  used[audit-log]=$(find "/proc/${pid[$host]}/fd" -lname '*/logs/*' -printf %l 2>/dev/null)
  must proa config print --existing --json
  for key in timing.election_timeout etcd_port audit.log; do
    flag=${key#timing.}
    flag=${flag//[._]/-}
    field "$key\":\\{\"value" "$output"
    [[ $value == "${used[$flag]}" ]] || fail "config print shows $key as '$value', but $host uses '${used[$flag]}'"
    [[ $value == "${chosen[$host $flag]:-$value}" ]] || fail "$host has forgotten --$flag ${chosen[$host $flag]}"
  done
}

forget_settings() {
  local key
  for key in "${!chosen[@]}"; do [[ $key != "$host "* ]] || chosen[$key]=; done
}
