/** Remembers the small files of a running node as the node has found or written them. `small_files.ts` compares them. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { unlessFailed } from "../../lib/errors.ts";
import { orNull } from "../../lib/system_errors.ts";
import { onStateFileChange, readStateFile, securityCopy, securityFile } from "../../storage/mod.ts";

export interface RememberedFile {
  readonly path: string;
  readonly text: string;
  /** Decay changes neither. Most editors change both. */
  readonly stamp: { readonly ino: number; readonly mtimeMs: number } | null;
}

const pkiNames = ["member.json", "ca.crt", "ca.key", "cross.crt", "ca.history", "ca.superseded", "README"];
const leafNames = ["node.crt", "node.key", "root.crt", "root.key"];
/** What `proa etcd --auto-tls` creates. */
const fixtureNames = ["client", "peer"].flatMap((side) =>
  ["cert.pem", "key.pem"].map((name) => join("fixtures", side, name)),
);

export class RememberedFiles {
  /** Stops following the writes of the node. */
  readonly close: () => void;
  private readonly files = new Map<string, RememberedFile>();

  /** Unless the node `isManaged`, a folder `pki` belongs to the operator. */
  constructor(directory: string, { isManaged }: { readonly isManaged: boolean }) {
    const pki = isManaged ? [...pkiNames, ...leafNames].map((name) => join("pki", name)) : [];
    const paths = ["identity.json", securityFile, securityCopy, "joining.json", ...fixtureNames, ...pki].map((name) =>
      join(directory, name),
    );
    for (const path of paths)
      this.set(
        path,
        unlessFailed(() => readStateFile(path)),
      );
    this.close = onStateFileChange((path, text) => {
      if (paths.includes(path)) this.set(path, text);
    });
  }

  all(): readonly RememberedFile[] {
    return [...this.files.values()];
  }

  /** Null forgets the file. */
  set(path: string, text: string | null): void {
    if (text === null) this.files.delete(path);
    else this.files.set(path, { path, text, stamp: stampOf(path) });
  }
}

export function stampOf(path: string): RememberedFile["stamp"] {
  const status = orNull(() => statSync(path));
  return status && { ino: status.ino, mtimeMs: status.mtimeMs };
}
