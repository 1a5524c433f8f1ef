/** Finds the names of different layers that are meant as one setting, but give different keys. */
import { ProaError } from "../../src/lib/errors.ts";
import { displayKey } from "../../src/lib/key_text.ts";
import { withoutCredentials } from "../../src/lib/secrets.ts";
import type { KeyType } from "../../src/lib/value_types.ts";

/** A key or a null of the merged result. */
export interface Setting {
  readonly key: Uint8Array;
  /** The key without the prefix. Each of its slashes nests. */
  readonly path: string;
  readonly type: KeyType | undefined;
  /** The position of its layer. */
  readonly layer: number;
}

/** Spring and .NET nest names by these separators. */
const otherSeparators = /[.:]|__|\[(\d+)\]/g;

/** The name of the list, if `path` is an item such as `hosts[0]`, or is below one. */
export function listOf(path: string): string | null {
  return path.includes("[") ? (/^(.+?)\[\d+\](?:$|[./[])/s.exec(path)?.[1] ?? null) : null;
}

/** Whether `path` is, or is below, the item `[0]` of its list. */
export function isFirstItem(path: string): boolean {
  const list = listOf(path);
  return list !== null && path.startsWith("[0]", list.length);
}

/** Throws USAGE if a setting would stay beside the setting that a later layer means to override. */
export function rejectMissedOverrides(settings: readonly Setting[]): void {
  if (settings.every(({ path }) => path.search(otherSeparators) === -1)) return;
  const firstItems = new Map<string, Setting>();
  for (const setting of settings.toSorted((a, b) => a.layer - b.layer)) {
    const list = listOf(setting.path);
    if (list === null) continue;
    if (isFirstItem(setting.path)) firstItems.set(list, setting);
    const first = firstItems.get(list) ?? setting;
    if (first.layer < setting.layer) throw missedOverride(first, setting, "write the whole list, from the item [0]");
  }
  const spelled = settings.map((setting) => {
    const nested = setting.path.replaceAll(otherSeparators, (_, index = "") => `/${String(index)}`);
    return { ...setting, nested: `${nested}/` };
  });
  const parents: typeof spelled = [];
  for (const setting of spelled.sort((a, b) => (a.nested < b.nested ? -1 : Number(a.nested > b.nested)))) {
    while (!setting.nested.startsWith(parents.at(-1)?.nested ?? "")) parents.pop();
    for (const parent of parents) {
      const rest = setting.nested.slice(parent.nested.length);
      const isPlaceholder =
        parent.type?.type === "mapping" || (parent.type?.type === "null" && parent.layer < setting.layer);
      const isItem = parent.type?.type === "list" && /^\d+\//.test(rest);
      const isRespelled = rest === "" || (!isPlaceholder && !setting.path.startsWith(parent.path));
      if (parent.layer === setting.layer || !(isItem || isRespelled)) continue;
      const hint = isItem
        ? "write the whole list under one name"
        : "spell the name alike in both; a slash always nests";
      throw missedOverride(parent, setting, hint);
    }
    parents.push(setting);
  }
}

function missedOverride(one: Setting, other: Setting, hint: string): ProaError {
  const [earlier, later] = [one, other]
    .sort((a, b) => a.layer - b.layer)
    .map(({ key, layer }) => `${withoutCredentials(displayKey(key))} of input ${layer + 1}`);
  return new ProaError("USAGE", `Cannot apply: ${later} would not override ${earlier}`, { hint });
}
