/** One key to import, the common result of all formats: a put of `kv batch`, and its position in the input. */
import { escapeControls } from "../output/escape.ts";
import { putCommandOf } from "../../src/client/keys/batch_operations.ts";
import { isProtected } from "../../src/client/leases/protected_keys.ts";
import { type Hint, proa, ProaError } from "../../src/lib/errors.ts";
import type { KeyType } from "../../src/lib/documents/value_types.ts";
import type { PutCommand } from "../../src/wire/mod.ts";
import { withoutUserInfo } from "../../src/lib/addresses/user_info.ts";

export interface Pair {
  /** The line on which it begins, from 1; 0 if the format has no line for it. */
  readonly line: number;
  /** Only YAML, JSON and TOML give a `type` other than `text`. */
  readonly command: PutCommand & { readonly type?: KeyType | undefined };
  /** What is not carried over from the source: the key's lease or flags, or the whole key, because it is a lock's or has a lease. */
  readonly dropped: "lease" | "flags" | "lock" | "leased_key" | null;
  /** Set if the value, or a part of its list, is empty without quotes, as an unset variable leaves it in a template. */
  readonly isBlank?: boolean;
}

/** Evidence in the input that it lacks keys or values of the store that it comes from. */
export interface Gap {
  readonly line: number;
  readonly reason: string;
}

type Fields = Readonly<Record<string, unknown>>;

const recordFields = ["key", "value", "key_b64", "value_b64", "ttl", "if_absent", "if_rev", "lease"];
/** Revision fields of an export and of `kv get --json`. They are ignored, because this cluster assigns its own. */
const revisionFields = ["create_revision", "mod_revision", "version", "revision"];

/** The fields that a record may have, for help and error messages. */
export const knownFields = recordFields.join(", ");

export function isKnownField(name: string): boolean {
  return recordFields.includes(name) || revisionFields.includes(name);
}

/** Converts a record with the fields of `kv batch` to a pair. Throws USAGE. */
export function pairOf(fields: Fields, line: number): Pair {
  const { op = "put", lease, ...put } = fields;
  if (op !== "put") {
    const errorOf = (subject: string): ProaError =>
      badLine(line, `its op is ${subject}, and only puts are imported`, [proa`kv batch`, " runs it"]);
    throw new QuotingError(errorOf('not "put"'), errorOf(JSON.stringify(op)));
  }
  const unknown = Object.keys(put).find((name) => !isKnownField(name));
  if (unknown !== undefined) {
    throw badLine(
      line,
      `there is no field ${JSON.stringify(unknown)}`,
      `a record has the fields ${knownFields}; make records with jq -c '.[] | {key: .NAME, value: .NAME}', ` +
        "or pass --flatten or --from json to read an object as settings",
    );
  }
  for (const name of ["key", "value"]) {
    if (put[name] === undefined && put[`${name}_b64`] === undefined)
      throw badLine(line, `it has neither ${name} nor ${name}_b64`);
  }
  return leasedPair(commandOf(put, line), { line, lease: Number(lease) || 0 });
}

/** The pair for a key that has `lease` in its source; 0 is none. */
export function leasedPair(command: PutCommand, { line, lease }: Readonly<Record<"line" | "lease", number>>): Pair {
  const isLock = isProtected("import", { key: command.key, lease });
  return { line, command, dropped: isLock ? "lock" : lease === 0 || command.ttlMs !== undefined ? null : "leased_key" };
}

function commandOf(put: Fields, line: number): PutCommand {
  try {
    return putCommandOf(put);
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    const { problem } = error;
    throw badLine(line, line === 0 ? `${JSON.stringify(put["key"])}: ${problem}` : problem);
  }
}

/**
 * Why a line cannot be imported. `reason` and `hint` may quote a name of the input, but a value only in a
 * {@link QuotingError}.
 */
export function badLine(line: number, reason: string, hint: Hint = "see proa help kv import"): ProaError {
  const shown = (text: string): string => escapeControls(withoutUserInfo(text));
  return new ProaError("USAGE", `Cannot import${line === 0 ? "" : ` line ${line}`}: ${shown(reason)}`, {
    hint: [hint].flat().map((part) => (typeof part === "string" ? shown(part) : part)),
  });
}

/** An error about a part of the input that may be a secret. Its own message does not quote that part. */
export class QuotingError extends ProaError {
  constructor(
    { code, message, detail }: ProaError,
    /** The same error with the quotation, for `kv apply --values`. */
    readonly quoting: ProaError,
  ) {
    super(code, message, detail);
  }
}

/** The first ten items, for a message. A name may be a URL with a password. */
export function shortList(items: readonly (string | number)[]): string {
  const shown = items.slice(0, 10).map((item) => withoutUserInfo(String(item)));
  return shown.join(", ") + (items.length > 10 ? ", …" : "");
}
