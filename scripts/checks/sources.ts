/** The files of a clone, and which of them a check depends on. In doubt, a file counts. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, statSync } from "node:fs";
import { posix, resolve } from "node:path";

const manual = /^(docs\/|[A-Z]+\.md$)/;
const namesManual = /\.md\b|["'`/]docs\b/;
/** These files count only for the checks that reach them. All other files, except for the manual, count for every check. */
const selective =
  /^(test\/|bench\/|\.ci\/|\.github\/|scripts\/(checks|generate_|mutants|real_programs|seeds|settings_page))/;
/** It only decides which test starts first. */
const timings = "test/timings.json";
const isModule = (path: string): boolean => /\.(ts|mjs)$/.test(path);
const transpiler = new Bun.Transpiler({ loader: "ts" });

interface References {
  /** Files that the code imports or names. They can refer to further files. */
  readonly named: readonly string[];
  /** Files that the code may read from a folder that it names. */
  readonly read: readonly string[];
  /** The same for a whole top-level folder. */
  readonly listed: readonly string[];
}

export class Sources {
  /** All files that git does not ignore. */
  readonly all: readonly string[];
  /** The product, and every file whose users are unknown. */
  readonly common: readonly string[];
  /** The hash of each file's content, and the time of its last change before that hash. */
  private readonly hashes = new Map<string, { readonly changedAt: number | undefined; readonly content: string }>();
  private readonly references = new Map<string, References>();
  /** The files other than the product that code can name, by their names without a folder. */
  private readonly byName: ReadonlyMap<string, readonly string[]>;

  constructor(readonly root: string) {
    const git = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    const paths = execFileSync("git", git, { cwd: root, encoding: "utf8" }).split("\0").slice(0, -1);
    this.all = paths.filter((path) => path !== timings && existsSync(resolve(root, path))).sort();
    this.byName = Map.groupBy(this.matching(/^(test|bench|scripts|\.ci|\.github)\//), (path) => posix.basename(path));
    const used = new Set(
      this.matching(selective).flatMap((path) => [...this.referencesOf(path).named, ...this.referencesOf(path).read]),
    );
    const isUnused = (path: string): boolean => /^test\/(?!.*_test\.ts$)/.test(path) && !used.has(path);
    this.common = this.all.filter((path) => isUnused(path) || !(selective.test(path) || manual.test(path)));
  }

  matching(pattern: RegExp): readonly string[] {
    return this.all.filter((path) => pattern.test(path));
  }

  /** These files, and the modules, fixtures and pages that their code can reach. */
  reachedFrom(...roots: readonly string[]): readonly string[] {
    const reached = new Set(roots);
    for (const path of reached) for (const named of this.referencesOf(path).named) reached.add(named);
    const data = [...reached].flatMap((path) => [...this.referencesOf(path).read, ...this.referencesOf(path).listed]);
    return [...new Set([...reached, ...data])].sort();
  }

  /** A hash of the names and contents of these files. */
  hashOf(paths: readonly string[]): string {
    const hash = createHash("sha256");
    for (const path of paths) {
      const known = this.hashes.get(path) ?? {
        changedAt: this.changedAt(path),
        content: createHash("sha256").update(this.read(path)).digest("hex"),
      };
      this.hashes.set(path, known);
      hash.update(`${path}\0${known.content}\0`);
    }
    return hash.digest("hex");
  }

  /** Whether one of these files was written or removed after its first hash. */
  hasChanged(paths: readonly string[]): boolean {
    return paths.some((path) => this.changedAt(path) !== this.hashes.get(path)?.changedAt);
  }

  private changedAt(path: string): number | undefined {
    return statSync(resolve(this.root, path), { throwIfNoEntry: false })?.ctimeMs;
  }

  /** A missing file reads as empty, so that it fails only the command that needs it. */
  private read(path: string): Buffer {
    return existsSync(resolve(this.root, path)) ? readFileSync(resolve(this.root, path)) : Buffer.alloc(0);
  }

  private referencesOf(path: string): References {
    return this.references.getOrInsertComputed(path, () => this.findReferences(path, this.codeOf(path)));
  }

  /** The text of a program without its comments. */
  private codeOf(path: string): string {
    if (isModule(path)) return transpiler.transformSync(this.read(path));
    return path.endsWith(".sh") ? String(this.read(path)).replaceAll(/^\s*#.*/gm, "") : "";
  }

  private findReferences(from: string, code: string): References {
    const named = (code.match(/[\w./-]*\w\.[a-z]+\b/g) ?? []).flatMap((path) => {
      const candidates = this.byName.get(posix.basename(path)) ?? [];
      const exact = [path, posix.join(from, "..", path)];
      const isComplete = path.startsWith(".") || /^(src|cli)\//.test(path);
      return isComplete || candidates.some((each) => exact.includes(each))
        ? candidates.filter((each) => exact.includes(each))
        : candidates;
    });
    // The last part of a path in a string, which a variable or a pattern may follow.
    const folders = new Set(code.match(/(?<=["'`/])[\w.-]+(?=["'`]|\/(?![\w.-]))/g));
    const isInFolder = (path: string): boolean =>
      path
        .split("/")
        .slice(1, -1)
        .some((folder) => folders.has(folder));
    const listsFolders = /\b(readdir|cp)(Sync)?\(|\bGlob\(/.test(code);
    return {
      named: named.filter((path) => path !== from),
      read: this.all.filter((path) =>
        manual.test(path) ? namesManual.test(code) : selective.test(path) && !isModule(path) && isInFolder(path),
      ),
      listed: listsFolders ? this.matching(selective).filter((path) => folders.has(path.split("/")[0] ?? "")) : [],
    };
  }
}
