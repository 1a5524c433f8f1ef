/**
 * The record of `proa kv watch --write`: which files belong to keys, and whether a reload is due. Its first line is the whole
 * record. A large record takes each later change as one more line, so that a change does not cost a line for each file.
 */
import * as fs from "node:fs";
import { dirname } from "node:path";
import { whyNotAPath } from "../../export/formats.ts";
import { jsonLine } from "../../output/output.ts";
import { ownerForFilesIn, replaceFiles } from "../../../src/lib/atomic_file.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { isRecord, parseJson } from "../../../src/lib/json.ts";
import type { Rollback } from "../../../src/lib/rollback.ts";
import { orNull, succeeds, wrapWriteErrors } from "../../../src/lib/system_errors.ts";

export interface Origin {
  /** The lineage of the cluster that had the keys. Format (0.4.0): a record names none. */
  readonly lineage: string | null;
  /** The other names of that lineage, as in `HistoryPin`. */
  readonly aliases: readonly string[];
}

interface Amendment {
  readonly reload: boolean;
  readonly added?: Iterable<string>;
  readonly removed?: Iterable<string>;
  readonly origin?: Origin;
}

/** A smaller record is replaced as a whole, which writes no more blocks than a line does. */
const amendedBytesMin = 4096;

export class FileRecord {
  reload = false;
  /** The paths under the root that belong to keys. Those of directories end with a slash. */
  readonly files = new Set<string>();
  origin: Origin = { lineage: null, aliases: [] };
  /** The file that holds exactly this record, and how many bytes may still be appended. Null if it must be compared. */
  private saved: { readonly signature: string; readonly roomBytes: number } | null = null;

  /** Throws USAGE if the file is not a record. */
  constructor(
    private readonly path: string,
    private readonly temporaryPrefix: string,
  ) {
    const status = fs.lstatSync(path, { throwIfNoEntry: false });
    if (status === undefined) return;
    const lines = status.isFile() ? fs.readFileSync(path, "utf8").trimEnd().split("\n") : [];
    const [first, ...amendments] = lines.map((line) => parseJson(Buffer.from(line)));
    // A crash can tear only the last line, and no file has changed on the strength of that line.
    if (!isRecord(amendments.at(-1))) amendments.pop();
    if (!isRecord(first) || first["version"] !== 1 || !Array.isArray(first["files"]) || !amendments.every(isRecord))
      throw new ProaError("USAGE", `Cannot read the list of written files in ${path}`, { hint: "delete it" });
    const lineage = typeof first["lineage"] === "string" ? first["lineage"] : null;
    this.origin = { lineage, aliases: textsOf(first["aliases"]) };
    for (const saved of [first, ...amendments]) {
      const added = textsOf(saved["files"]).filter((name) => whyNotAPath(name.replace(/\/$/, "")) === null);
      this.apply({ reload: saved["reload"] === true, added, removed: textsOf(saved["removed"]) });
    }
  }

  /** Changes the record durably. Throws LOCAL_RESOURCE; without `rollback`, the next call then saves this change too. */
  amend(amendment: Amendment, rollback?: Rollback): void {
    const { files, saved } = this;
    const { reload, origin = this.origin } = amendment;
    const added = [...(amendment.added ?? [])].filter((name) => !files.has(name));
    const removed = [...(amendment.removed ?? [])].filter((name) => files.has(name));
    const former = { reload: this.reload, added: removed, removed: added, origin: this.origin };
    rollback?.onFailure(() => {
      this.apply(former);
      this.saved = null;
    });
    this.apply({ reload, added, removed, origin });
    // Another run may have replaced the file, and a user may have deleted it.
    if (saved?.signature === this.signature() && JSON.stringify(origin) === JSON.stringify(former.origin)) {
      if (reload === former.reload && added.length + removed.length === 0) return;
      const line = Buffer.from(jsonLine({ reload, files: added, removed }));
      this.saved = null;
      if (line.length <= saved.roomBytes && files.size > 0 && this.append(line, rollback)) {
        this.saved = { signature: this.signature(), roomBytes: saved.roomBytes - line.length };
        return;
      }
    }
    this.replace(rollback);
  }

  private apply({ reload, added = [], removed = [], origin = this.origin }: Amendment): void {
    this.reload = reload;
    this.origin = origin;
    for (const name of added) this.files.add(name);
    for (const name of removed) this.files.delete(name);
  }

  /** False after a system error, which may have left a torn line. */
  private append(line: Uint8Array, rollback?: Rollback): boolean {
    const { O_WRONLY, O_APPEND, O_NOFOLLOW } = fs.constants;
    const withFile = (work: (descriptor: number) => void): void => {
      const descriptor = fs.openSync(this.path, O_WRONLY | O_APPEND | O_NOFOLLOW);
      try {
        work(descriptor);
      } finally {
        fs.closeSync(descriptor);
      }
    };
    return succeeds(() =>
      withFile((descriptor) => {
        const { size } = fs.fstatSync(descriptor);
        rollback?.onFailure(() => withFile((reopened) => fs.ftruncateSync(reopened, size)));
        fs.writeFileSync(descriptor, line);
        fs.fsyncSync(descriptor);
      }),
    );
  }

  private replace(rollback?: Rollback): void {
    const { path, temporaryPrefix, reload, files } = this;
    const { lineage, aliases } = this.origin;
    const origin = files.size > 0 && lineage !== null && { lineage, ...(aliases.length > 0 && { aliases }) };
    const content = jsonLine({ version: 1, reload, files: [...files], ...origin });
    this.saved = null;
    if (!reload && files.size === 0) wrapWriteErrors(path, () => fs.rmSync(path, { force: true }));
    else if (orNull(() => fs.readFileSync(path, "utf8")) !== content)
      replaceFiles([{ path, content, owner: ownerForFilesIn(dirname(path)), temporaryPrefix }], rollback);
    this.saved = { signature: this.signature(), roomBytes: content.length < amendedBytesMin ? 0 : content.length };
  }

  private signature(): string {
    const status = orNull(() => fs.lstatSync(this.path));
    return status === null ? "missing" : `${status.ino} ${status.size} ${status.mtimeMs}`;
  }
}

function textsOf(list: unknown): readonly string[] {
  return Array.isArray(list) ? list.map(String) : [];
}
