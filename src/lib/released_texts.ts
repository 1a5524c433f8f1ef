/**
 * Recovers facts from the texts of released nodes, which do not send those facts as fields. The texts of a release no
 * longer change. No other module outside src/runtime reads a message.
 */
import { sizeBytes } from "./size.ts";

/** Compatibility (0.2.0): errors have no reason. Compatibility (0.3.0): the last row has none. */
const reasonsOfMessages = [
  [/^Cannot change the members: nodes? [\d, ]+ has that address already$/, "address_taken"],
  [/^Cannot serve this client: node \d+ was removed from the cluster,/, "certificate_revoked"],
  [/^Cannot run the transaction: it puts a key /, "duplicate_key"],
  [/^Cannot serve this client: this node requires TLS$/, "tls_required"],
  [/^Cannot serve \/.*: there is no such route$/, "unknown_route"],
  [/^Cannot read the request: unknown query parameter "at"$/, "times_unsupported"],
  [/^Cannot check whether the token is still in use: /, "token_unconfirmed"],
] as const;

/** The reason of an error that arrived without one. */
export function releasedReason(message: string): (typeof reasonsOfMessages)[number][1] | undefined {
  return reasonsOfMessages.find(([text]) => text.test(message))?.[1];
}

/** Compatibility (0.6.0): whether a node has rejected a query or a parameter that it does not know. */
export function isUnknownToNode({ message }: Error): boolean {
  // Compatibility (0.1.0): nodes use other words.
  if (/^Cannot read query \d+ of the request: kind \d+, which is not known$/.test(message)) return true;
  return /^Cannot read (?:query \d+ of the request: unknown kind|the request: unknown query parameter) /.test(message);
}

/** Compatibility (0.6.0): whether a node has rejected a command for a flag that it does not know. */
export function hasUnknownFlags({ message }: Error): boolean {
  return /^Cannot read command \d+ of the request: unknown flags /.test(message);
}

/** Compatibility (0.5.0): whether a node has applied the limit of an ordinary transaction to a large transaction. */
export function isShortTxnLimit({ message }: Error): boolean {
  return /^Cannot run the transaction: it has \d+ [a-z ]+, the limit is 128$/.test(message);
}

/** Compatibility (0.5.0): whether a node has taken the colon before the name `.` or `..` for a part of that name. */
export function isMisreadName({ message }: Error, name: unknown): boolean {
  return (name === "." || name === "..") && message.includes(`":${name}"`);
}

/**
 * Puts the caller's whole waiting time in place of the time for which a node held one attempt; null omits the time.
 * Compatibility (0.3.0): released clients rewrite this phrase too, so current nodes must keep it.
 */
export function withWaitedTime(message: string, waitedMs: number | null): string {
  return message.replace(/ within \d+ ms/g, waitedMs === null ? "" : ` within ${waitedMs} ms`);
}

/** Formats the UTC times in the message of a node. Compatibility (0.3.0): released commands rewrite them too. */
export function withTimesAs(message: string, format: (timeMs: number) => string): string {
  return message.replace(/\d{4}-\d\d-\d\dT[\d:]{8}Z/g, (utc) => format(Date.parse(utc)));
}

/** A word that is quoted for a shell, or that needs no quotes. */
const word = /(?:'[^']*'|\\'|[\w@%+=:,./-])+/g;

/** Compatibility (0.3.0): hints have no parts. Returns the prose and the commands of `hint`. */
export function releasedHintParts(hint: string): readonly (string | { readonly command: readonly string[] })[] {
  // A change to users or roles with all its arguments, or else the name of a command with its placeholder.
  const command = new RegExp(
    `(?<=^|[ (])(proa (?:role|user) (?:grant|add)(?: ${word.source})+(?=$| &&)|` +
      "proa (?:doctor|(?:auth|cluster|kv|leader|lease|role|space|token|user|wait) [a-z-]+)(?:(?: --json| --user)? (?:KEY|NAME)$)?)",
  );
  const unquote = (text: string): string => text.replaceAll(/'([^']*)'|\\(')/g, "$1$2");
  const parts = hint
    .split(command)
    .map((text, at) => (at % 2 === 0 ? text : { command: text.match(word)?.map(unquote) ?? [] }));
  return parts.filter((part) => part !== "");
}

/** Compatibility (0.3.0): alarms have no cause. */
const causesOfAlarms = [
  [/ is low on disk space: /, "disk_low"],
  [/^an operator activated this alarm/, "manual_alarm"],
  [/: keys and history take /, "data_too_large"],
  [/ for the key names of one space$/, "key_names_too_large"],
  [/: the process uses /, "process_too_large"],
] as const;

/** The cause of an alarm that arrived without one. */
export function releasedAlarmCause(message: string): (typeof causesOfAlarms)[number][1] | undefined {
  return causesOfAlarms.find(([text]) => text.test(message))?.[1];
}

/** Compatibility (0.5.0): only the message of a disk or memory alarm says what its node lacks. */
const shortagesOfAlarms = [
  / is low on (?<what>disk space|inodes)(?: for its (?<folder>\w+))?: (?<bound>.+) free, (?<used>.+) needed$/,
  /: keys and history take (?<used>.+) of the .+ allowed, and must fall to (?<bound>[^;]+)/,
  /\(limit (?<bound>.+)\): the process uses (?<used>[^,]+)/,
];

/** The rounded figures of such an alarm: what the node needs or uses, and the free space, target or limit for that. */
export function releasedShortage(message: string): {
  readonly unit: "bytes" | "inodes";
  readonly used: number;
  readonly bound: number;
  readonly folder: string;
} | null {
  const found = shortagesOfAlarms.map((text) => text.exec(message)?.groups).find((groups) => groups !== undefined);
  const used = sizeBytes(found?.["used"] ?? "");
  const bound = sizeBytes(found?.["bound"] ?? "");
  if (used === null || bound === null) return null;
  return { unit: found?.["what"] === "inodes" ? "inodes" : "bytes", used, bound, folder: found?.["folder"] ?? "" };
}

/** Texts of the released etcd API. Its clients have nothing else to tell these errors apart. */
const codesOfEtcdMessages = [
  [/^etcdserver: request timed out$/, "OUTCOME_UNKNOWN"],
  [/permission denied$/, "FORBIDDEN"],
  [/user name is empty|invalid auth token/, "UNAUTHORIZED"],
] as const;

/** The code for the message of an etcd error, for the simulator's etcd clients. */
export function releasedEtcdCode(message: string): (typeof codesOfEtcdMessages)[number][1] | undefined {
  return codesOfEtcdMessages.find(([text]) => text.test(message))?.[1];
}
