# shellcheck shell=bash
# The steps and checks of round_trips_test.ts.
. "${BASH_SOURCE%/*}/node.sh"

lease=$((0x1234567890ab))
http leases -d "{\"ttl\":\"1h\",\"id\":$lease}" -o /dev/null || fail "the grant failed"

# put NAME VALUE [LEASE]
put() {
  printf %s "$2" | http "kv/app/$1${3:+?lease=$3}" -X PUT --data-binary @- -o /dev/null || fail "the put failed"
}

# register NAME ADDRESS: as a client of etcd does, under the ID of the lease.
register() {
  put "$1/$(printf %x $lease)" "$2" $lease
}

clear_keys() {
  http 'kv?start=' -X DELETE -o /dev/null
}

# listing [FILTER]
listing() {
  http 'kv?start=' | jq -c ".kvs[] | ${1:-.} | [.key, .key_b64, .value, .value_b64, .lease]"
}

# An export has every key, and its import restores them. Only jsonl must be able to hold every key.
export_and_import() {
  local before count options=()
  # An import skips registrations. The other formats have no leases by which it could recognize them.
  before=$(listing "select(.lease == 0 or \"$1\" != \"jsonl\") | .lease = 0")
  count=$(listing | wc -l)
  rm -rf "saved.$1"
  if ! proa kv export --prefix app/ --format "$1" "saved.$1" >export.log 2>&1; then
    [[ $1 != jsonl && ! -e saved.$1 && $(<export.log) = *app/* ]] || fail "the export failed"
    return 0
  fi
  grep -q "exported $count keys" export.log || fail "the export does not have $count keys"
  clear_keys
  [ "$1" != json ] || options=(--flatten)
  proa kv import --prefix app/ "saved.$1" "${options[@]}" >import.log 2>&1 || fail "the import failed"
  same "the imported keys" "$(listing)" "$before"
}

delete_and_undo() {
  local before
  before=$(listing)
  delete_every_key
  same "the keys after the delete" "$(listing)" ""
  same "the preview of the undo" "$(eval "$undo --dry-run" 2>&1 | tail -n 1)" "$(wc -l <<<"$before") added, 0 changed, 0 deleted"
  eval "$undo" >undo.log 2>&1 || fail "the undo exited with $?"
  same "the keys after the undo" "$(listing)" "$before"
}

# Piped settings keep their spelling, or are refused until the format is named.
pipe_settings() {
  local value count=0
  echo '[app]' >settings
  for value; do echo "name$((++count)) = $value"; done >>settings
  if ! proa kv import <settings >import.log 2>&1; then
    same "the keys after a refused import" "$(listing)" ""
    grep -q -e '--from ini' import.log || fail "the refusal does not name --from ini"
    proa kv import --from ini <settings >import.log 2>&1 || fail "the import failed"
  fi
  count=0
  for value; do
    count=$((count + 1))
    same "a value" "$(http "kv/app/name$count")" "$value"
  done
}
