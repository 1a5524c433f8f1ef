/** Encrypts and decrypts backups in the age format (https://age-encryption.org/v1). Loads the library on first use. */
import type * as Age from "age-encryption";
import { invalidRequestTo, ProaError } from "../../lib/errors.ts";
import { errorCode } from "../../lib/system_errors.ts";
import { Readable } from "node:stream";
import { publicKeysIn } from "../../lib/cluster/cluster_settings.ts";

type Bytes = ReadableStream<Uint8Array>;

const recipientsMax = 16;
/** The type of the stanza that holds a label. Readers of age skip a stanza of an unknown type. */
const labelStanza = "proa-backup";
const identityHint = "pass the secret key to backup info or backup restore with --identity FILE";
const keyHint = "create a key with age-keygen -o identity.txt, which prints the public key";

/** Reads a list of public keys, or a recipients file. `none` is the empty list. Throws INVALID_REQUEST, without repeating a key. */
export async function parseRecipients(text: string): Promise<readonly string[]> {
  const recipients = publicKeysIn(text);
  const list = recipients.join();
  if (list === "none") return [];
  const invalid = invalidRequestTo("encrypt backups", keyHint);
  if (/AGE-SECRET-KEY/i.test(list)) throw invalid("a recipient is a secret key; specify its public key");
  if (list.includes("ssh-")) throw invalid("SSH keys are not supported");
  if (recipients.length === 0 || recipients.length > recipientsMax)
    throw invalid(`specify from 1 to ${recipientsMax} recipients, or none`);
  const { Encrypter } = await import("age-encryption");
  for (const [at, recipient] of recipients.entries()) {
    try {
      const encrypter = new Encrypter();
      encrypter.addRecipient(recipient);
      await encrypter.encrypt("");
    } catch {
      throw invalid(`recipient ${at + 1} is not a valid public key, which begins with age1`);
    }
  }
  rejectMixedKinds(recipients);
  return recipients;
}

/** age rejects such a list, because the classic key would leave the file open to a quantum computer. */
function rejectMixedKinds(recipients: readonly string[]): void {
  if (new Set(recipients.map((recipient) => /^age1(?:tag)?pq1/.test(recipient))).size === 1) return;
  const invalid = invalidRequestTo("encrypt backups", "specify only post-quantum keys, or only classic keys");
  throw invalid("the recipients mix post-quantum keys (age1pq1, age1tagpq1) and classic keys");
}

/**
 * Returns `plain` itself if there are no recipients. `size` maps the length of the input to that of the output. `label` is
 * not encrypted, so that {@link labelIn} needs no key.
 */
export async function encrypt(
  plain: Bytes,
  recipients: readonly string[],
  label?: string,
): Promise<Bytes & { readonly size: (plainBytes: number) => number }> {
  if (recipients.length === 0) return Object.assign(plain, { size: (plainBytes: number) => plainBytes });
  rejectMixedKinds(recipients); // Compatibility (0.7.0): it accepts and stores such a list
  const { Encrypter, Stanza } = await import("age-encryption");
  const encrypter = new Encrypter();
  for (const recipient of recipients) encrypter.addRecipient(recipient);
  if (label !== undefined) prependStanza(encrypter, new Stanza([labelStanza], new TextEncoder().encode(label)));
  return encrypter.encrypt(plain);
}

/** The library takes a recipient without a classic key for a post-quantum key, so the stanza must come from a real recipient. */
function prependStanza(encrypter: Age.Encrypter, stanza: Age.Stanza): void {
  const { recipients } = encrypter as unknown as { readonly recipients: [Age.Recipient] };
  const [first] = recipients;
  recipients[0] = { wrapFileKey: async (fileKey) => [stanza, ...(await first.wrapFileKey(fileKey))] };
}

/** The label of the encrypted file that begins with `head`, or null. It is not authenticated. */
export function labelIn(head: Uint8Array): Uint8Array | null {
  const pattern = new RegExp(`^.*\\n-> ${labelStanza}\\n([A-Za-z0-9+/\\n]*)-> `);
  const body = pattern.exec(Buffer.from(head).toString("latin1"))?.[1];
  return body === undefined ? null : Buffer.from(body, "base64");
}

export function requireIdentity(identities: readonly string[], file: string): void {
  if (identities.length === 0)
    throw new ProaError("USAGE", `Cannot read ${file}: it is encrypted`, { hint: identityHint });
}

/** Yields only authenticated bytes. Throws USAGE, UNAUTHORIZED or DATA_CORRUPT, naming `file`. */
export async function* decrypt(
  encrypted: AsyncIterable<Uint8Array>,
  identities: readonly string[],
  file: string,
): AsyncIterable<Uint8Array> {
  requireIdentity(identities, file);
  const decrypter = new (await import("age-encryption")).Decrypter();
  try {
    for (const identity of identities) decrypter.addIdentity(identity);
  } catch {
    throw new ProaError("USAGE", "Cannot use the identity file: a secret key in it is incomplete or mistyped");
  }
  // The library tries the identities in order, so this one is reached only if no other matches.
  decrypter.addIdentity({
    unwrapFileKey(stanzas) {
      if (stanzas.some(({ args }) => args[0] === "scrypt" || args[0]?.startsWith("ssh-") === true))
        throw new ProaError("USAGE", `Cannot read ${file}: it needs a passphrase or an SSH key`, {
          hint: "decrypt it with age -d",
        });
      throw new ProaError("UNAUTHORIZED", `Cannot decrypt ${file}: it was encrypted to other keys`, {
        hint: "use the identity of one of its recipients",
      });
    },
  });
  try {
    yield* await decrypter.decrypt(Readable.toWeb(Readable.from(encrypted, { objectMode: false })) as unknown as Bytes);
  } catch (cause) {
    if (cause instanceof ProaError || errorCode(cause) !== null) throw cause;
    throw new ProaError("DATA_CORRUPT", `Cannot decrypt ${file}: it is corrupt or truncated`, {
      hint: "use another copy, or save a new one with proa backup save",
      cause,
    });
  }
}
