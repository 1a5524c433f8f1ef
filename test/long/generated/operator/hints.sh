# An operator who knows only what errors and the doctor say. Commands run as printed, with their placeholders filled in.
# Advice in words has one pattern each, and advice that matches no pattern fails the case.

rounds_max=12
# Findings that describe the test's machine or the operator's own choices, and lag, which check_served waits for.
accepted_findings='^advice|\(tmpfs\)|has two voters|per fsync|clock|election timeout|scheduled backup|→ proa backup ls|is lagging|is receiving'

# heal [briefly]: the brief form does not ask the doctor.
heal() {
  local round host start_command=
  [[ -n ${1-} ]] || ask_for_start
  for ((round = 0; round < rounds_max; round++)); do
    start_members
    follow_errors && continue
    [[ -z ${1-} ]] || break
    await 'the cluster to settle' has_settled
    [[ -n $finding ]] || break
    trace "  $finding"
    follow_finding
  done
  ((round < rounds_max)) || fail "$rounds_max rounds of hints do not end in a healthy cluster"
  await 'the list of spaces' http "${members[0]}" /v1/spaces -o /run/case/spaces
  spaces=($({ echo default; grep -oP '"name":"\K[a-z]+' /run/case/spaces; } | sort -u))
  check_served
  is_disturbed=
  has_missed_writes=
  damaged_host=
}

# Sets $start_command to the doctor's command for a member that is down.
ask_for_start() {
  for host in "${members[@]}"; do
    is_running "$host" && continue
    proa doctor --timeout 3s
    [[ $output =~ →\ (proa\ node\ start[^$'\n']*) ]] && start_command=${BASH_REMATCH[1]}
    return
  done
}

start_members() {
  check_no_crash
  for host in "${members[@]}"; do is_running "$host" || [[ -n ${trouble[$host]-} ]] || verified_start; done
  for host in "${members[@]}"; do
    await "the readiness of $host" eval '! is_alive "${waiter[$host]-}" || ! has_quorum'
    is_alive "${waiter[$host]-}" || collect_start
  done
  check_no_crash
}

# Sets $finding to the first finding of the doctor. False while the doctor only suggests watching.
has_settled() {
  local each
  proa doctor --timeout 10s
  finding=$(grep ' → ' <<<"$output" | grep -vE "$accepted_findings" | head -n 1)
  [[ $status == 0 || $output == *' → '* ]] || fail "the doctor fails without a finding: $output"
  for each in "${members[@]}"; do is_running "$each" || return 0; done
  [[ $finding != *'If every copy is corrupt'* || ${#members[@]} != 1 ]] || return 0
  if [[ $finding == *NOSPACE* && -z $(echo /srv/*/disk/filler*) || $finding =~ →\ (proa\ (cluster\ status|node\ start)|nc) ]]; then
    attempts=$((attempts + 9 - attempts % 10)) # a run of the doctor takes as long as ten other attempts
    sleep 1
    return 1
  fi
}

follow_finding() {
  local each
  [[ $finding != *'→ proa node start --existing' ]] || return 0 # the next round does that
  [[ $finding =~ nodes?\ ([0-9]+) ]] || fail "the finding names no node: $finding"
  for each in "${members[@]}"; do [[ ${node_id[$each]} != "${BASH_REMATCH[1]}" ]] || host=$each; done
  fix_in_place "$finding" || replace_data "$finding"
}

# Prefers the hints that keep a node's data. False if no start has failed.
follow_errors() {
  local remedy
  for remedy in fix_in_place replace_data; do
    for host in "${members[@]}"; do [[ -n ${trouble[$host]-} ]] && $remedy "${trouble[$host]}" && return; done
  done
  return 1
}

fix_in_place() {
  local text=$1 earlier=${trouble[$host]-}
  trouble[$host]=
  if [[ $text =~ (:|→)\ ((chown|chmod|rm)\ [^\;$'\n']*) ]]; then
    must shell "${BASH_REMATCH[2]}"
  elif [[ $text =~ own\ data:\ (proa\ node\ repair\ --data\ [^\ \"$'\n']+) ]]; then
    eval "${BASH_REMATCH[1]}" # fails if the data is corrupt too, which the next start reports
    shell "rm -rf ${data[$host]}/before-repair"
  elif [[ $text =~ (put\ this\ line\ into|put\ back\ the\ identity).*(\{.*\}) ]]; then
    shell "echo '${BASH_REMATCH[2]}' >${data[$host]}/identity.json"
  elif [[ $text =~ (/[^ ]+)\ is\ corrupt.*delete\ it\ and\ start\ the\ node\ with\ all\ of\ its\ original\ flags ]]; then
    shell "rm ${BASH_REMATCH[1]}"
    kill_node
    proa node start ${first_flags[$host]}
  elif [[ $text =~ rename\ or\ move\ (/[^ ]+) ]]; then
    shell "rm ${BASH_REMATCH[1]}"
  elif [[ $text =~ (omit|without)\ --existing ]]; then
    proa node start
  elif [[ $text =~ →\ (proa\ cluster\ set\ .*) ]]; then
    must eval "${BASH_REMATCH[1]}"
  elif [[ $text =~ →\ (du\ .*) ]]; then
    must shell "${BASH_REMATCH[1]} >/dev/null"
    free_disk
  elif [[ $text =~ →\ (proa\ kv\ del\ .*)PREFIX ]]; then
    eval "${BASH_REMATCH[1]/SPACE/default}other/ --timeout 5s" # a node on a full disk may end meanwhile
    ((status != 2)) || fail "the suggested command is invalid: $output"
    free_disk
  elif [[ $text =~ free\ (disk\ )?space|delete\ other\ files|mount\ it\ for\ writing ]]; then
    free_disk
  elif [[ $text =~ create\ its\ directory|create\ the\ audit\ log ]]; then
    shell "install -d -m 777 /srv/$host/logs"
  elif [[ $text =~ /srv/./etc/node.toml ]]; then
    write_configuration
  else
    trouble[$host]=$earlier
    return 1
  fi
  return 0
}

replace_data() {
  local text=$1
  if ! has_quorum "$host"; then
    if [[ -n $peer ]]; then recover_survivor; else rescue "$text"; fi
  elif [[ $text =~ proa\ node\ repair\ --data\ [^\ \;]+ ]]; then
    must eval "${BASH_REMATCH[0]/DIR/${data[$host]}}"
    shell "rm -rf ${data[$host]}/before-repair"
  elif [[ $text =~ PROA_JOIN_TOKEN=[^\(]* ]]; then
    join_cluster "${BASH_REMATCH[0]}"
  elif [[ $text =~ proa\ cluster\ remove\ ([0-9]+) && ${BASH_REMATCH[1]} != "${node_id[$host]}" ]]; then
    fail "the hint removes another member: $text"
  elif [[ $text =~ replace\ (the|this)\ (node|member)|proa\ cluster\ remove|join\ with\ an\ empty ]]; then
    join_cluster
  elif [[ $text == *'and restore that file'* ]]; then
    fail "the hint creates a second cluster beside a quorum: $text"
  else
    fail "the operator cannot follow: $text"
  fi
  return 0
}

recover_survivor() {
  local survivor=$peer
  kill_node
  await 'the doctor to suggest a recovery' eval 'proa doctor --timeout 10s; [[ $output == *"→ proa node stop && proa node recover"* ]]'
  host=$survivor
  recover_node
}

# No member is in service. A rescue either saves what is owed, or states that nothing can be read.
rescue() {
  local text=$1 command
  [[ $text =~ backup\ (save|restore)|restore\ a\ backup ]] || fail "the operator cannot follow: $text"
  kill_all
  rm -f rescued.snapshot
  for host in "$host" "${members[@]}"; do
    command='proa backup save FILE --data DIR'
    [[ $text =~ proa\ backup\ save\ [^\ ]+\ --data\ [^\ \;,]+ ]] && command=${BASH_REMATCH[0]}
    text=
    command=${command/FILE/rescued.snapshot}
    as=root eval "${command/DIR/${data[$host]}}"
    if [[ -e rescued.snapshot ]]; then
      [[ -z $(labels <rescued.snapshot | comm -13 - /run/case/owed) ]] || fail "the rescue omits values: $output"
      restore_file rescued.snapshot
      return
    fi
    [[ $output == *'proa: error: '*'hint: '* ]] || fail "the rescue does not state what is lost: $output"
  done
  start_over
}
