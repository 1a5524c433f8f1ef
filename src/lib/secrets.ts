/**
 * Removes secrets from messages. Errors quote the values that they reject, and end up in logs and bug reports, so a key
 * that was passed in place of its path would be published. Errors, loggers and the CLI's notes all pass through here.
 */

/** Stands for a secret in a message. */
export const secretMark = "[secret]";

/**
 * Each pattern matches a secret, and its first group is the text before the secret. A message may have truncated the
 * secret, or escaped it as JSON once or twice.
 */
const patterns: readonly RegExp[] = [
  // A private key in PEM.
  /()-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----(?:(?:[^-]|-(?!----)){1,16384}-----END [A-Z ]{1,40}-----|(?:(?:\s|\\{1,4}[nr]){1,8}[\w+/=]+)+)/g,
  // Base64 of a PEM file, of a private key in DER, or of a connection file. It may be wrapped.
  /()(?:LS0tLS1CRUdJT|MIG[\w+/]AgE[AB]|MHcCAQEE|MC4CAQAw|MII[\w+/]{3}IBA[AD]|ewogICJmb3JtYXQi|eyJmb3JtYXQi)(?:[\w+/]{40,}(?:\r?\n|(?:\\{1,4}[nr]){1,2}))*[\w+/]*=*/g,
  // An age identity, a join token, a JWT and an access token. A host name is quoted in lower case.
  /()AGE-SECRET-KEY-[0-9A-Z-]{8,}/gi,
  /()proa1-[0-9a-f]{16}[0-9a-f-]*/g,
  /()(?<![\w-])eyJ[\w-]{10,}\.eyJ[\w-]+(?:\.[\w-]+)?/gi,
  /()(?<![\w-])A[\w-]{8,16}AAA[\w-]{4,400}\.[\w-]{43}/gi,
  // A field of a connection file. Examples have "…" there.
  /("(?:password|token)":\s?")(?!…)(?:[^"\\\n]|\\.)+/g,
  /(\\"(?:password|token)\\":\s?\\")(?!…)(?:[^"\\\n]|\\\\\\?.)+/g,
  // The password of a URL, which may hold any delimiter. Digits before a path or another URL are a port.
  /(:\/\/[^\s/:@"[]{0,256}:)(?!\d+[/,;?]|\*{3}@)[^\s"]{1,256}(?=@)/g,
  /((?<![^\s"'=,;])[\w.-]{1,64}:)(?!\/\/|\d+[,;]|\*{3}@)[^\s"]{1,256}(?=@[\w.-]{1,255}:\d)/g,
  // A command line that was passed as one word.
  /(--user[= ](?!\d+:)[\w.@-]{1,256}:)(?!password\b|\*{3})[^\s'"\\]+/gi,
];

/** Every match of a pattern needs one of these. Most errors have none, such as that of a missing key, and stay cheap. */
const markers = /PRIVATE KEY|LS0t|MI[GI]|MHcC|MC4C|ewog|eyJ|AGE-SECRET|proa1-|AAA|"password|"token|@|--user/i;

/** A message may quote megabytes of a request, and searching those would stall the node. Characters. */
const searchedLengthMax = 32 * 1024;

/** `text` without the secrets that have a known form, and without the text `secret`. It may truncate a very long text. */
export function hideSecrets(text: string, secret?: string): string {
  if (secret === undefined) return hideForms(text);
  // A password includes its @, so that a short one matches nowhere else in the text.
  const mark = secret.endsWith("@") ? `${secretMark}@` : secretMark;
  // `secret` comes last, because it may be the part by which a longer secret is recognized.
  return hideForms(text).replaceAll(hideForms(secret), mark);
}

function hideForms(text: string): string {
  if (!markers.test(text)) return text;
  const head = text.length > searchedLengthMax ? `${text.slice(0, searchedLengthMax)}…` : text;
  return patterns.reduce((result, pattern) => result.replace(pattern, `$1${secretMark}`), head);
}

/** The cause of an error may be any object of the application. */
const depthMax = 16;

/** {@link hideSecrets} for the strings in arrays, plain objects and errors. A value without secrets is returned itself. */
export function withoutSecrets<T>(root: T, secret?: string): T {
  const visited = new Map<object, object>();
  const visit = (value: unknown, depth: number): unknown => {
    if (typeof value === "string") return hideSecrets(value, secret);
    if (typeof value !== "object" || value === null || depth > depthMax) return value;
    if (!visited.has(value)) {
      visited.set(value, value); // ends a cycle
      visited.set(
        value,
        mapFields(value, (field) => visit(field, depth + 1)),
      );
    }
    return visited.get(value);
  };
  return visit(root, 0) as T;
}

/** Copies `value` only if `map` changes a field. Calls no getter. */
function mapFields(value: object, map: (field: unknown) => unknown): object {
  const isError = "stack" in value && "message" in value;
  if (!isError && !Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return value;
  const changes: Record<string, unknown> = {};
  for (const name of [...Object.keys(value), ...(isError ? ["message", "cause"] : [])]) {
    const field: unknown = Object.getOwnPropertyDescriptor(value, name)?.value;
    const mapped = map(field);
    if (!Object.is(mapped, field)) changes[name] = mapped;
  }
  if (Object.keys(changes).length === 0) return value;
  // A new error, because the stack repeats the message.
  if (isError) return Object.assign(new Error(String(map(value.message))), value, changes);
  return Object.assign(Array.isArray(value) ? [] : {}, value, changes);
}

/**
 * The part of a rejected value that may be a secret: the password in `name:password@host`, or a random key. The keys of a
 * store look the same, so these forms are not hidden in every message.
 */
export function secretInValue(text: string): string | undefined {
  const password = /(?<=:)(?!\/\/).{1,256}@/.exec(text)?.[0];
  return password ?? /[0-9a-f]{32,}/i.exec(text)?.[0] ?? text.match(/[A-Za-z0-9+/]{32,}=*/g)?.find(isBase64);
}

/** The text of a syntax error without its quotation of the input, which may be a secret. */
export function withoutExcerpt(text: string): string {
  return text.replace(/,? ?(?:\.\.\.)?".*"(?:\.\.\.)?/s, "").trim();
}

/** A rejected value as a message may quote it. */
export function quotable(value: string): string {
  const text = hideSecrets(value);
  return hideSecrets(text, secretInValue(text));
}

/**
 * `path`, if it may be the secret that its file should hold. A cluster key or a pre-shared token has no fixed form, but
 * it is long and has no extension. The path may have been made absolute.
 */
export function secretInPath(path: string): string | undefined {
  return /[^/\\.]{32}$/.test(path) || isBase64(/[A-Za-z0-9+/]{32}=*$/.exec(path)?.[0] ?? "") ? path : undefined;
}

/** A path may have the same alphabet, but has few capital letters. */
function isBase64(text: string): boolean {
  return /[+=]/.test(text) || text.replace(/[^A-Z]/g, "").length >= 7;
}

/** The usual ways to pass a secret to a program. The first group precedes the secret, and NUL separates words. */
const argumentPatterns = [
  /(\0-[\w-]*(?:pass(?:word|wd|phrase)?|secret|token|api-?key)\0)(?!-)[^\0]+/gi,
  /((?:pass(?:word|wd|phrase)?|secret|token|(?:api|access|secret)[-_]?key)(?:=|: ))[^\0]+/gi,
  /((?:\0-u\0?|--user[\0= ]|PROA_USER=)(?!\d+:\d)[^\0:]+:)[^\0]+/g,
  /(:\/\/[^\0/:@]*:)[^\0/]+(?=@)/g,
  /(Authorization: *|\bBearer |\bproa1-)[^\0]+/gi,
  /(^[^\0]*(?:(?:sshpass|mongo|\0login).*?\0-p|redis-cli.*?\0-a|ldap.*?\0-w)\0?)[^\0]+/gs,
  /(^[^\0]*(?:mysql|mariadb).*?\0-p)[^\0]+/gs,
];

/** A command line as a hint may repeat it. Unlike in a text, the end of each word is known. */
export function hideSecretArguments(words: readonly string[]): readonly string[] {
  return argumentPatterns
    .reduce((line, pattern) => line.replace(pattern, "$1***"), words.join("\0"))
    .split("\0")
    .map(hideForms);
}
