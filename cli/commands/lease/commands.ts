/** `proa lease`: times to live that keys are attached to. */
import { command, flag, option, required, yesFlag } from "../../parser/command.ts";
import { integer, timeToLive } from "../../parser/values.ts";
import { requestId } from "../kv/commands.ts";

const id = required(integer(1), "the id of the lease");

const grant = command({
  path: ["lease", "grant"],
  completes: { id: "leases" },
  negativeAnswers: ["LEASE_EXISTS"],
  inSpace: true,
  summary: "Grant a lease: a time to live that keys can be attached to",
  description:
    "Prints the lease id. Keys that are put with --lease ID are deleted in one revision when the lease expires or " +
    "is revoked. proa lease keepalive resets the time to live (TTL). The leader measures the TTL with its " +
    "monotonic clock, and the countdown continues across leader changes. Expiry can be delayed by any time during " +
    "which no node ran and, after a restart, by half the TTL or 5 minutes, whichever is less.",
  args: { ttl: required(timeToLive, "the time to live, such as 30s, 12h or 7d: from 1s to 3650d") },
  options: {
    id: option("id", integer(1), "use this lease id; exit 6 if it is in use", {
      defaultText: "a new id chosen by the cluster",
    }),
    requestId,
  },
  examples: [
    { command: "proa lease grant 30s", description: "prints the id; in a script: lease=$(proa lease grant 30s)" },
    { command: "proa kv put worker/1 here --lease 1042", description: "attach a key to the lease" },
    { command: "proa lease grant 12h --id 7 --json", description: "with an explicit id" },
  ],
});

const keepalive = command({
  path: ["lease", "keepalive"],
  endsWithReader: true,
  completes: { id: "leases" },
  runsLong: true,
  queuesOutput: true,
  inSpace: true,
  summary: "Keep a lease alive",
  description:
    "Renews the lease immediately and then every third of its TTL, until interrupted or until --timeout. Prints " +
    "each renewal. A failed renewal is retried while the lease may still exist. Exits with 5 if the lease is gone.",
  args: { id },
  options: { once: flag("renew once and exit") },
  examples: [
    { command: "proa lease keepalive 1042 --once", description: "reset the TTL once" },
    { command: "proa lease keepalive 1042", description: "renew until interrupted" },
  ],
});

const revoke = command({
  path: ["lease", "revoke"],
  completes: { id: "leases" },
  negativeAnswers: ["LEASE_NOT_FOUND"],
  inSpace: true,
  summary: "Revoke a lease and delete its keys in one revision",
  description: "Exits with 5 when there is no such lease.",
  args: { id },
  options: { requestId, yes: yesFlag },
  examples: [{ command: "proa lease revoke 1042", description: "without waiting for it to expire" }],
});

const ls = command({
  path: ["lease", "ls"],
  endsWithReader: true,
  readsOnly: true,
  inSpace: true,
  summary: "List leases, oldest first",
  description:
    "Shows each lease's remaining TTL, as measured by the leader. --output jsonl prints leases as their pages arrive.",
  options: { limit: option("number", integer(1), "at most this many; a note reports if there are more") },
  examples: [
    { command: "proa lease ls", description: "every lease" },
    {
      command: "proa lease ls --output jsonl | jq 'select(.remaining_ms < 5000).id'",
      description: "leases that expire soon",
    },
  ],
});

const ttl = command({
  path: ["lease", "ttl"],
  readsOnly: true,
  completes: { id: "leases" },
  negativeAnswers: ["LEASE_NOT_FOUND"],
  inSpace: true,
  summary: "Show how much time a lease has left, and which keys are attached to it",
  description: "Exits with 5 if the lease does not exist. With --keys, JSON output includes all attached keys.",
  args: { id },
  options: { keys: flag("list its keys, one per line") },
  examples: [
    { command: "proa lease ttl 1042", description: "granted TTL, remaining TTL and key count" },
    { command: "proa lease ttl 1042 --json | jq .remaining_ms", description: "milliseconds" },
  ],
});

export const leaseCommands = [grant, keepalive, revoke, ls, ttl];
