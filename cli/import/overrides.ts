/**
 * Finds a setting that one layer nests or lists, and another layer writes as a flat name. Names that differ only in case or
 * separators, such as two domains, are distinct.
 */
import { depthMax } from "./tree.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { displayKey } from "../../src/lib/text/key_text.ts";
import type { KeyType } from "../../src/lib/documents/value_types.ts";
import { withoutUserInfo } from "../../src/lib/addresses/user_info.ts";

/** A key or a null of the merged result. */
export interface Setting {
  readonly key: Uint8Array;
  /** The key without the prefix. Each of its slashes nests. */
  readonly path: string;
  readonly type: KeyType | undefined;
  /** The position of its layer. */
  readonly layer: number;
}

/** What a name stands for. An `item` or a `numbered` is the start of a longer name, as in `hosts[0]` and `hosts.0`. */
type Role = "mapping" | "list" | "null" | "value" | "item" | "numbered";

/** One way to write a name, the layers that use it, and the first setting of the result that uses it. */
interface Spelling {
  readonly text: string;
  readonly role: Role;
  readonly layers: number[];
  kept: Setting | null;
}

/** Spring and .NET index a list by `[0]` or `__0`, but also by `.0`, `:0`, `NAME_0`, and a top-level `hosts/0` of YAML. */
const nestingSeparator = /\/|(\[\d+\]|__\d\d?(?!\d))|(?:(?<!\d)[.:]|(?<=[A-Z])_|(?<=^\w+)\u0100)\d\d?(?!\d)/g;
/** A separator between two words. A separator between digits is kept, so that `1.11` is not `11.1`. */
const innerSeparator = /([^-_.:/])(?:\]$|(?!(?<=\d).\d)(?:__|\]?[-_.:/[])(?=[^-_.:/]))/g;
const hint = "write the name alike in both, nest by a mapping or a slash, and write a list whole";

/** The name of the list, if `path` is an item such as `hosts[0]`, or is below one. */
export function listOf(path: string): string | null {
  return path.includes("[") ? (/^(.+?)\[\d+\](?:$|[./[])/s.exec(path)?.[1] ?? null) : null;
}

/** Whether `path` is, or is below, the item `[0]` of its list. */
export function isFirstItem(path: string): boolean {
  const list = listOf(path);
  return list !== null && path.startsWith("[0]", list.length);
}

/**
 * `settings` are those of all layers, and `kept` are the result. Throws USAGE if a setting would stay beside its override, and
 * TOO_LARGE for a setting with too many levels.
 */
export function rejectMissedOverrides(settings: readonly Setting[], kept: ReadonlySet<Setting>): void {
  const names = new Map<string, Spelling[]>();
  for (const setting of settings)
    for (const [text, role] of spellingsOf(setting)) {
      const alike = names.getOrInsert(text.replaceAll(innerSeparator, "$1").toLowerCase(), []);
      let spelling = alike.find((other) => other.text === text && other.role === role);
      if (spelling === undefined) alike.push((spelling = { text, role, layers: [], kept: null }));
      if (spelling.layers.at(-1) !== setting.layer) spelling.layers.push(setting.layer);
      if (!kept.has(setting)) continue;
      spelling.kept ??= setting;
      if (setting.path[text.length] === "[" && spelling.kept.layer < setting.layer)
        throw missedOverride(spelling.kept, setting);
    }
  for (const alike of names.values())
    for (const one of alike)
      for (const other of alike) {
        // A layer that has both spellings means two names.
        if (one.kept === null || other.kept === null || one.layers.some((at) => other.layers.includes(at))) continue;
        if (isSameSetting(one, other)) throw missedOverride(one.kept, other.kept);
      }
}

/** Whether `other` is a flat form of `one`, or is an item of `one`. `URL_2` is an item only if `URL` is a list. */
function isSameSetting(one: Spelling, other: Spelling): boolean {
  if (one.role === "numbered" || other.role === "numbered") return one.role === "list";
  if (other.role === "item") return one.text !== other.text || (one.role !== "item" && one.role !== "null");
  if (one.text === other.text) return false;
  const flat = separatorsOf(other.text);
  return separatorsOf(one.text)
    .entries()
    .some(([at, separator]) => separator.endsWith("/") && flat.get(at)?.endsWith("/") === false);
}

/** The separators of a name, by their position in the name without them. */
function separatorsOf(text: string): ReadonlyMap<number, string> {
  const separators = new Map<number, string>();
  let removed = 0;
  for (const { index, 0: match } of text.matchAll(innerSeparator)) {
    separators.set(index - removed, match.slice(1));
    removed += match.length - 1;
  }
  return separators;
}

/** The path of `setting`, and each start of it that a slash or an index follows. Their total length is quadratic in the levels. */
function* spellingsOf({ key, path, type, layer }: Setting): Generator<readonly [string, Role]> {
  let levels = 1;
  for (const { index, 0: separator, 1: item } of path.matchAll(nestingSeparator)) {
    if (++levels > depthMax) {
      const problem = `${withoutUserInfo(displayKey(key))} of input ${layer + 1} has more than ${depthMax} levels`;
      throw new ProaError("TOO_LARGE", `Cannot merge the inputs: ${problem}`, { hint: "apply that input on its own" });
    }
    yield [path.slice(0, index), separator === "/" ? "mapping" : item === undefined ? "numbered" : "item"];
  }
  yield [path, type?.type === "mapping" || type?.type === "list" || type?.type === "null" ? type.type : "value"];
}

export function missedOverride(one: Setting, other: Setting): ProaError {
  const [earlier, later] = [one, other]
    .sort((a, b) => a.layer - b.layer)
    .map(({ key, layer }) => `${withoutUserInfo(displayKey(key))} of input ${layer + 1}`);
  return new ProaError("USAGE", `Cannot apply: ${later} would not override ${earlier}`, { hint });
}
