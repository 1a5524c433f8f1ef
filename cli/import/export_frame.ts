/** The first and last line of what `proa kv export` writes: they tell an export that is cut off from a whole one. */
import { badLine } from "./pair.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { bytesOfJson } from "../../src/client/keys/key_text.ts";

/** What the first line of an export says that it is. */
export const exportFormat = { format: "proa-export", version: 1 } as const;

export class ExportFrame {
  /** The prefix that the export was limited to. */
  prefix: Uint8Array = new Uint8Array();
  private isExport = false;
  private isFirst = true;
  /** The number of keys that the last line names; null before it. */
  private announced: number | null = null;

  /** Whether `value` belongs to the frame, and is no key. Throws USAGE where it is out of place. */
  takes(value: Readonly<Record<string, unknown>>, line: number): boolean {
    const { isFirst } = this;
    this.isFirst = false;
    if (this.announced !== null) throw badLine(line, "it follows the end of the export");
    if (isFirst && "format" in value) {
      if (value["format"] !== exportFormat.format || value["version"] !== exportFormat.version)
        throw badLine(line, "it is another format", "--from json makes a key of each of its names");
      this.isExport = true;
      this.prefix = bytesOfJson("prefix", value) ?? this.prefix;
      return true;
    }
    if (!this.isExport || value["end"] !== true) return false;
    if (typeof value["keys"] !== "number") throw badLine(line, "it has no key count");
    this.announced = value["keys"];
    return true;
  }

  /** Throws USAGE unless all `keys` that the export announces were found. */
  check(keys: number): void {
    if (!this.isExport || this.announced === keys) return;
    const reason =
      this.announced === null
        ? "the export is truncated: its last line is missing"
        : `the export declares ${String(this.announced)} keys but holds a different number`;
    throw new ProaError("USAGE", `Cannot finish the import: ${reason}`);
  }
}
