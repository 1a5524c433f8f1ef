/**
 * Reads keys and values from JSON: lines or lists of records, etcdctl or consul output, or one object whose names are
 * keys.
 */
import { formatOfFileName } from "./detection.ts";
import { ExportFrame } from "./export_frame.ts";
import { parseStrict, parseWithComments, readNestedJson, parseKeepingDigits } from "./json_text.ts";
import { JsonSplitter, type JsonPiece } from "./json_splitter.ts";
import { isDataKind, settingsHint, splitNulls, wrappedGap, wrappedRecords } from "./other_tools.ts";
import { badLine, isKnownField, leasedPair, pairOf, type Gap, type Pair } from "./pair.ts";
import { syntaxErrorOf } from "../input/json_positions.ts";
import { isRecord } from "../../src/lib/text/json.ts";
import { base64Decode, bytesOfJson, percentDecode, utf8Text } from "../../src/lib/text/key_text.ts";
import type { DocumentOptions, JsonFormat, NamedFormat, Source } from "./formats.ts";
import { valueText } from "./tree.ts";
import type { KeyType } from "../../src/lib/documents/value_types.ts";
import { runInterruptibly } from "../process/stop_signals.ts";
import { keyText } from "../../src/wire/mod.ts";

type Fields = Readonly<Record<string, unknown>>;

/** An object of the input, with its text as strict JSON. */
interface ParsedPiece extends JsonPiece {
  readonly value: Fields;
}

/** An object of this size can have enough names to delay a stop signal noticeably. Characters. */
const slowPieceLength = 1024 * 1024;

/** Streams the keys of JSON input: splits it into values, and parses and interprets each value. */
export class JsonSource implements Source {
  readonly titleLines = 0;
  private readonly splitter: JsonSplitter;
  private keys = 0;
  private readonly frame = new ExportFrame();
  /** The keys that were skipped because their value is null. */
  readonly nulls: string[] = [];
  readonly nullTypes = new Map<string, KeyType>();
  private readonly pages = new DumpPages();
  private otherGap: Gap | null = null;
  private readonly guard = new Base64Guard();
  /** The format of the latest piece. */
  form: JsonFormat;
  /** The etcdctl keys before the first one with a value. If none has a value, they were listed without their values. */
  private withoutValue: Pair[] | null = [];
  private previous: JsonPiece["position"] | null = null;
  /** The first object, which is settings unless another object follows. */
  private lone: ParsedPiece | null = null;
  /** The format of the file name. */
  private readonly named: NamedFormat | null;

  /** If `from` is null, each record's format is detected from its fields. */
  constructor(
    private readonly chunks: AsyncIterable<string>,
    private readonly from: JsonFormat | null,
    private readonly options: DocumentOptions,
  ) {
    this.splitter = new JsonSplitter(from !== "json");
    this.form = from ?? "proa";
    this.named = formatOfFileName(options.file ?? "-");
  }

  get exportPrefix(): Uint8Array {
    return this.frame.prefix;
  }

  /** Evidence that the input is incomplete. Known after {@link finish}. */
  get partial(): Gap | null {
    return this.pages.gap ?? this.otherGap;
  }

  async *pairs(): AsyncGenerator<readonly Pair[], void, void> {
    for await (const chunk of this.chunks) yield await this.parse(this.splitter.push(chunk));
    const unfinished = this.splitter.unfinishedObject();
    if (unfinished !== null) rejectEarlyError(unfinished);
    yield await this.parse(this.splitter.finish());
    yield this.finish();
    const { lone } = this;
    if (lone === null) return;
    const hint = `name a file of records .jsonl; ${settingsHint}`;
    if (isExactRecord(lone.value)) throw badLine(lone.line, "the object may be one record or settings", hint);
    this.form = "json";
    yield await runInterruptibly(() => this.readMembers(lone));
  }

  private async parse(pieces: readonly JsonPiece[]): Promise<readonly Pair[]> {
    const pairs: Pair[] = [];
    for (const { text, line, ...place } of pieces) {
      const parsed = parseStrict(text, line) ?? (text.startsWith("{") ? parseWithComments(text, line) : null);
      if (parsed === null || !isRecord(parsed.value))
        throw badLine(line, "it is not a JSON object", place.position === "kvs" ? settingsHint : undefined);
      const piece = { value: parsed.value, text: parsed.text, line, ...place };
      const read = text.length > slowPieceLength ? await runInterruptibly(() => this.push(piece)) : this.push(piece);
      for (const pair of read) pairs.push(pair);
    }
    this.keys += pairs.length;
    return pairs;
  }

  /** The pairs up to `piece`, in order. The pairs of `piece` itself may be returned by the next call. Throws USAGE. */
  private push(piece: ParsedPiece): readonly Pair[] {
    const { lone } = this;
    this.lone = null;
    if (lone !== null) return [...this.push(lone), ...this.push(piece)];
    const read = this.read(piece);
    const isAmbiguous = this.from === null && this.form === "proa" && piece.position === "element";
    return isAmbiguous ? read.flatMap((pair) => this.guard.push(pair)) : [...this.guard.finish(), ...read];
  }

  private read(piece: ParsedPiece): readonly Pair[] {
    const { value, line, position } = piece;
    const { previous, named } = this;
    this.previous = position;
    if (this.from !== "json" && position === "alone") {
      if (this.frame.consume(value, line)) return [];
      if (isResponseEnvelope(value)) {
        this.pages.endPage(value, line);
        return [];
      }
      if (previous === "kvs") throw badLine(line, "it has the list kvs of a dump, but other names too", settingsHint);
      if (mayBeKeyCount(value) && named === null)
        this.otherGap ??= { line, reason: `it looks like the output of kv ls --count; ${settingsHint}` };
    }
    if (position === "kvs") this.pages.addKey(value);
    const mayBeWrapped = isDataKind(value["kind"])
      ? this.from === null || this.from === "json"
      : this.from === null && (named !== "json" || !("kind" in value));
    const wrapped = mayBeWrapped ? wrappedRecords(value, line) : null;
    if (wrapped !== null) {
      this.form = "json";
      this.otherGap ??= wrappedGap(value, line);
      const { records, nulls } = splitNulls(wrapped);
      for (const key of nulls) this.nulls.push(key);
      return records.map((record) => pairOf(record, line));
    }
    const isLone = this.from === null && previous === null && position === "alone";
    if (!isLone || !holdsSettings(value, named)) return this.readObject(piece);
    this.lone = piece;
    return [];
  }

  private readMembers(piece: ParsedPiece): readonly Pair[] {
    const { pairs, nullTypes = [] } = readNestedJson(piece, piece.line, this.options.budget);
    for (const [name, type] of nullTypes) {
      this.nulls.push(name);
      this.nullTypes.set(name, type);
    }
    return pairs;
  }

  private readObject(piece: ParsedPiece): readonly Pair[] {
    const { value, text, line, position } = piece;
    this.form = this.from ?? this.detectFormat(piece);
    if (this.form === "etcd") return this.withValues(etcdPair(value, line), "value" in value);
    if (this.form === "consul") return [consulPair(value, line)];
    if (this.form === "json" && position === "alone") return this.readMembers(piece);
    if (this.from === null && "Key" in value)
      throw badLine(line, "the fields key and value must be lowercase", `--from consul decodes it; ${settingsHint}`);
    if (typeof value["key"] === "string" && value["value"] === null) {
      this.nulls.push(value["key"]);
      return [];
    }
    return [pairOf(withText(value, text), line)];
  }

  private detectFormat({ value, line, position, followsHeader }: ParsedPiece): JsonFormat {
    if (hasConsulFlags(value)) return "consul";
    if (this.frame.isExport || !("create_revision" in value)) return "proa";
    if (followsHeader === true && canonicalBase64(value["key"]) !== null) return "etcd";
    return detectEtcdOrProa(value, line, this.form === "etcd" || position === "kvs");
  }

  private withValues(pair: Pair, hasValue: boolean): readonly Pair[] {
    if (this.withoutValue === null) return [pair];
    this.withoutValue.push(pair);
    if (!hasValue) return [];
    const pairs = this.withoutValue;
    this.withoutValue = null;
    return pairs;
  }

  /** The remaining pairs. Throws USAGE if the input is incomplete. */
  private finish(): readonly Pair[] {
    const withoutValue = this.withoutValue ?? [];
    const [first] = withoutValue;
    if (first !== undefined) {
      const reason = "no key has a value, as after etcdctl get --keys-only";
      if (this.from === null) throw badLine(first.line, reason, "omit --keys-only; --from etcd imports empty values");
      this.otherGap ??= { line: first.line, reason };
    }
    this.frame.check(this.keys);
    return [...withoutValue, ...this.guard.finish()];
  }
}

/** Throws USAGE for a syntax error above the last line of an unfinished value, such as a missing quote. */
function rejectEarlyError({ text, line }: Omit<JsonPiece, "position">): void {
  const mistake = syntaxErrorOf(text);
  if (mistake !== null && mistake.line + 1 < text.trimEnd().split("\n").length)
    throw badLine(line + mistake.line, mistake.reason);
}

/** Whether the only object of an input may be settings. Without a file name, an object that may be a mistyped record is not. */
function holdsSettings(object: Fields, formatOfName: NamedFormat | null): boolean {
  const names = Object.keys(object).map((name) => name.toLowerCase());
  if (formatOfName === "jsonl" || isExactRecord(object)) return formatOfName === "json";
  if (formatOfName === "json" || !(names.includes("key") || names.includes("key_b64"))) return true;
  return !names.includes("value") && names.filter((name) => !isKnownField(name)).length > 1;
}

/** Whether an object has only the fields of a record of proa, etcd or Consul, with their types. */
function isExactRecord(object: Fields): boolean {
  const names = Object.keys(object);
  if (typeof (object["key"] ?? object["Key"] ?? object["key_b64"]) !== "string") return false;
  if (hasConsulFlags(object)) return names.every((name) => consulFields.includes(name.toLowerCase()));
  if ("create_revision" in object) return names.every(isKnownField);
  const typed = names.map((name) => `${name}:${typeof object[name]}`);
  return ("value" in object || "value_b64" in object) && typed.every((field) => recordField.test(field));
}

const recordField = /^(?:(?:op|ttl|(?:key|value)(?:_b64)?):string|(?:ttl|if_rev|lease):number|if_absent:boolean)$/;

function hasConsulFlags(object: Fields): boolean {
  return typeof (object["flags"] ?? object["Flags"]) === "number" && ("value" in object || "Value" in object);
}

/** Whether `value` is the output of etcdctl, `proa kv ls --json` or `GET /v1/kv` with its `kvs` removed. */
function isResponseEnvelope(value: Fields): boolean {
  const names = ["header", "revision", "applied", "kvs", "more", "count", "next"];
  const { header, kvs } = value;
  return (
    ((isRecord(header) && "revision" in header) || Array.isArray(kvs)) &&
    Object.keys(value).every((name) => names.includes(name))
  );
}

function mayBeKeyCount({ revision, count, ...others }: Fields): boolean {
  return typeof revision === "number" && typeof count === "number" && Object.keys(others).length === 0;
}

/**
 * etcd and proa use the same field names, but only etcd encodes key and value in base64. proa always writes a lease,
 * and etcd only if the key has one. `suggestsEtcd`: the record is part of a response, or follows a record of etcd.
 */
function detectEtcdOrProa(value: Fields, line: number, suggestsEtcd: boolean): JsonFormat {
  const { key, lease, value: text = "" } = value;
  if ("key_b64" in value || "value_b64" in value || "revision" in value || lease === 0) return "proa";
  if (lease === undefined ? suggestsEtcd : !Number.isSafeInteger(lease)) return "etcd";
  const keyBytes = canonicalBase64(key);
  if (keyBytes === null) return "proa";
  const isTextKey = /^\P{C}+$/u.test(utf8Text(keyBytes) ?? "");
  // A name such as app/name is valid base64 too, but it decodes to binary data.
  if (lease === undefined) return isTextKey || !/^(?:[A-Z]?[a-z\d/]+|[A-Z]+)$/.test(String(key)) ? "etcd" : "proa";
  if (canonicalBase64(text) === null || !(isTextKey || String(key).endsWith("="))) return "proa";
  throw badLine(
    line,
    "it could be the output of either proa kv export or etcdctl",
    "select the format with --from proa or --from etcd",
  );
}

/** The bytes of `text`; null unless it is base64 exactly as etcd writes it. */
function canonicalBase64(text: unknown): Uint8Array | null {
  if (typeof text !== "string") return null;
  const bytes = Buffer.from(text, "base64");
  return bytes.toString("base64") === text ? bytes : null;
}

/** Consul and etcd encode bytes in base64, and omit an empty value. */
function base64Field(value: Fields, name: string, line: number): Uint8Array {
  const text = value[name] ?? "";
  const bytes = typeof text === "string" ? base64Decode(text) : null;
  if (bytes !== null) return bytes;
  throw badLine(line, `its ${name} is not base64`, "--from proa takes keys and values as they are");
}

function etcdPair(value: Fields, line: number): Pair {
  rejectUnknownFields(value, ["key", "value", "lease", "create_revision", "mod_revision", "version"], line);
  const key = base64Field(value, "key", line);
  const command = { key, value: base64Field(value, "value", line), ifRevision: null };
  return leasedPair(command, { line, lease: Number(value["lease"] ?? 0) });
}

const consulFields = "key value flags lockindex createindex modifyindex session namespace partition".split(" ");

/** A record of `consul kv export`, or of Consul's HTTP API, which capitalizes the names. */
function consulPair(entry: Fields, line: number): Pair {
  const value = Object.fromEntries(Object.entries(entry).map(([name, field]) => [name.toLowerCase(), field]));
  rejectUnknownFields(value, consulFields, line);
  const { key, flags, session } = value;
  if (typeof key !== "string") throw badLine(line, "it has no key");
  const pair = pairOf({ key, value: "" }, line); // rejects a key that is not a string
  const command = { ...pair.command, value: base64Field(value, "value", line) };
  if (typeof session === "string" && session !== "") return { line, command, dropped: "leased_key" };
  return { line, command, dropped: Number(flags ?? 0) === 0 ? null : "flags" };
}

function rejectUnknownFields(value: Fields, known: readonly string[], line: number): void {
  const unknown = Object.keys(value).find((name) => !known.includes(name));
  if (unknown !== undefined) throw badLine(line, `there is no field ${JSON.stringify(unknown)}`);
}

/** A value that is not a string is stored as its JSON text: `{"key":"a","value":1}`. */
function withText(value: Fields, text: string): Fields {
  const { value: content } = value;
  if (content === undefined || typeof content === "string" || content === null) return value;
  const exact = parseKeepingDigits(text);
  return { ...value, value: valueText(isRecord(exact) ? exact["value"] : content) };
}

/** A response that announced more keys. */
interface OpenPage extends Gap {
  /** How many keys etcd left out; null if the response has no count. */
  readonly remaining: number | null;
  /** The key at which proa continues, percent-encoded. */
  readonly next: unknown;
}

/** Follows the responses of `etcdctl get` and `proa kv ls --json`, to find out whether a dump lacks keys. */
class DumpPages {
  private keys = 0;
  private firstKey: Uint8Array | null = null;
  private open: OpenPage | null = null;
  /** An earlier response that the following response did not continue. */
  private abandoned: Gap | null = null;

  /** Null if no response so far lacks keys. */
  get gap(): Gap | null {
    return this.abandoned ?? this.open;
  }

  /** Counts an element of `kvs`. */
  addKey(record: Fields): void {
    if (this.keys++ === 0) this.firstKey = bytesOfJson("key", record);
  }

  /** Takes the other fields of the response, after its keys. etcd's HTTP gateway writes numbers as strings. */
  endPage({ more, count, next }: Fields, line: number): void {
    const { keys, open } = this;
    const total = count === undefined ? null : Number(count);
    if (open !== null && !this.continues(open, total)) this.abandoned ??= open;
    const remaining = total === null ? null : total - keys;
    const isShort = remaining !== null && remaining > 0;
    const reason = isShort ? `the dump holds ${keys} of ${total} keys` : "the dump says that more keys follow";
    this.open = isShort || more === true ? { line, reason, remaining, next } : null;
    [this.keys, this.firstKey] = [0, null];
  }

  private continues({ remaining, next }: OpenPage, total: number | null): boolean {
    // With --from-key, a page may repeat the last key of the previous page.
    if (remaining !== null) return total === remaining || total === remaining + 1;
    const start = typeof next === "string" ? percentDecode(next) : null;
    return start !== null && Buffer.compare(this.firstKey ?? start, start) >= 0;
  }
}

/** How many records are held back before the decision. */
const heldMax = 200;

/** Detects records that may be a Consul export without `flags`: guessing either way would store wrong values. */
class Base64Guard {
  /** The records so far, all with values that are valid base64; null once the list is known to be plain text. */
  private held: Pair[] | null = [];
  private isLikely = false;

  /** Returns the pairs that can be imported now. Throws USAGE. */
  push(pair: Pair): readonly Pair[] {
    if (this.held === null) return [pair];
    this.held.push(pair);
    const text = keyText(pair.command.value);
    const decoded = canonicalBase64(text);
    // Words such as "true" are valid base64 too, but they have no padding and do not decode to text.
    this.isLikely =
      decoded !== null && (this.isLikely || text.endsWith("=") || /^[\P{C}\t\r\n]{3,}$/u.test(utf8Text(decoded) ?? ""));
    return decoded !== null && this.held.length < heldMax ? [] : this.finish();
  }

  /** Returns the pairs that were held back. Throws USAGE. */
  finish(): readonly Pair[] {
    const held = this.held ?? [];
    this.held = null;
    if (!this.isLikely) return held;
    throw badLine(
      held[0]?.line ?? 1,
      "all values look like base64, as in a Consul export",
      "--from consul decodes the values, --from proa stores them as they are",
    );
  }
}
