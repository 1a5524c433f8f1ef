#!/bin/sh
# A worker for the queue of job_queue.ts as a shell script. It runs each unclaimed job, and then exits. A claim expires after
# 30 seconds, so the job of a crashed worker becomes free again, and a job that takes longer may run twice.
set -eu

# A pipe would hide the exit status. The listing escapes special characters, and `kv txn` reads the same escapes.
jobs=$(proa kv ls queue/jobs/)
[ -n "$jobs" ] || exit 0

printf '%s\n' "$jobs" | while IFS= read -r job; do
  name=${job#queue/jobs/}
  claim=queue/claims/$name
  lease=$(proa lease grant 30s)
  # Another worker may have claimed or finished the job since the listing.
  branch=$(printf 'if\texists\t%s\nif\tmissing\t%s\nthen\tput-lease\t%s\t%s\t%s\nelse\tget\t%s\n' \
    "$job" "$claim" "$lease" "$claim" "$$" "$claim" | proa kv txn)
  case $branch in then*)
    printf 'doing %s\n' "$name"
    printf 'then\tdel\t%s\n' "$job" | proa kv txn --quiet >/dev/null
    ;;
  esac
  proa lease revoke "$lease" --quiet || [ $? = 5 ] # deletes the claim, unless it has expired
done
