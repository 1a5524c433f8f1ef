# shellcheck shell=bash
# The steps and checks of jobs_test.ts.
. "${BASH_SOURCE%/*}/node.sh"

cat >job <<'END'
#!/bin/sh
printf '%s\0' "$0" "$@" >>got/words
cat /proc/$$/environ >got/variables
cat >got/input
curl -s -H 'X-Proa-Timeout-Ms: 60000' "http://$PROA_ENDPOINTS/v1/kv?start=" >got/keys
cat input
exit "$(cat status)"
END
chmod +x job

# given STATUS INPUT VALUE [VARIABLE...]: the exit status of the job, its input, the key app/setting, and the environment.
given() {
  echo "$1" >status
  printf '%s\0\n' "$2" >input
  value=$3
  printf %s "$value" | http kv/app/setting -X PUT --data-binary @- -o /dev/null || fail "the put failed"
  variables=("PATH=$PATH" "HOME=$HOME" "PWD=$PWD" "TMPDIR=$TMPDIR" SETTING=inherited "${@:4}")
}

# Gives the job another name.
program() {
  [ -e "$1" ] || ln job "$1"
}

# Runs proa, which must leave no lease, and so no entry of a lock and no registration.
call() {
  rm -rf got
  mkdir got
  keys_before=$(http 'kv?start=')
  timeout 300 env -i PROA_ENDPOINTS="$PROA_ENDPOINTS" PROA_TIMEOUT=2m "${variables[@]}" "$PROA" "$@" <input >output 2>call.log
  status=$?
  [[ $(http leases) = *'"leases":[]'* ]] || fail "a lease is left"
}

# not_run STATUS
not_run() {
  [ ! -e got/words ] || fail "the job ran: $(tr '\0' ' ' <got/words)"
  same "the exit status" "$status" "$1"
  same "the keys" "$(http 'kv?start=')" "$keys_before"
}

# ran COMMAND WORD...: the job ran once, with these words and with everything that was given.
ran() {
  local command=$1 words expected=("${variables[@]}") code
  shift
  [ -e got/words ] || fail "the job did not run, and proa exited with $status"
  mapfile -d '' words <got/words
  [ "${words[*]@Q}" = "${*@Q}" ] || fail "the job got ${words[*]@Q} instead of ${*@Q}"
  cmp -s input output || fail "the output of the job was changed"
  code=$(<status)
  if [ "$command" = watch ]; then
    grep -q '"app/setting"' got/input || fail "the job did not get its event"
    expected+=("PROA_VALUE=$value")
    code=$((code == 0 ? 0 : 7))
  else
    cmp -s input got/input || fail "the input of the job was changed"
    grep -q '"lease":[1-9]' got/keys || fail "the job ran without its lock or registration"
  fi
  [ "$command" != run ] || expected=("${expected[@]/#SETTING=inherited/"SETTING=$value"}")
  same "the exit status" "$status" "$code"
  same "the environment" "$(grep -azvP '^(PROA_(?!VALUE=)|_=|SHLVL=)' got/variables | sort -z | cat -v)" \
    "$(printf '%s\0' "${expected[@]}" | sort -z | cat -v)"
}

declare -A claimed=()

# periodic LOCK PERIOD STATUS [OPTION...]: the job runs unless it has succeeded with this lock and period.
periodic() {
  given "$3" '' ''
  call lock "$1" --once-per "$2" -E 75 --ttl 10m "${@:4}" -- ./job
  if [ "${claimed[$1 $2]:-}" ]; then not_run 75; else ran lock ./job; fi
  [ "$3" != 0 ] || claimed[$1 $2]=yes
}

delete_and_undo() {
  local revision
  revision=$(proa kv del --prefix '' --allow-empty-prefix --json 2>delete.log | jq .revision)
  [ -z "$revision" ] ||
    proa kv revert --prefix '' --allow-empty-prefix --rev $((revision - 1)) --until "$revision" >undo.log 2>&1 ||
    fail "the undo exited with $?"
}
