#!/bin/sh
# A worker for the queue of job_queue.ts as a shell script. It runs each unclaimed job, and then exits. A claim expires after
# 30 seconds, so the job of a crashed worker becomes free again, and a job that takes longer may run twice.
set -eu

proa kv ls queue/jobs/ | while IFS= read -r job; do
  name=${job#queue/jobs/}
  claim=queue/claims/$name
  if proa kv put "$claim" "$$" --if-absent --ttl 30s --quiet 2>/dev/null; then
    # Another worker may have finished the job since the listing.
    if proa kv get "$job" >/dev/null 2>&1; then
      echo "doing $name"
      printf 'then\tdel\t%s\nthen\tdel\t%s\n' "$job" "$claim" | proa kv txn --quiet >/dev/null
    else
      proa kv del "$claim" --quiet
    fi
  fi
done
