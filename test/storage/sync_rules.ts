/** Checks the order of writes, syncs and renames in a trace. The page cache hides these errors from every other test. */
import { basename, dirname, relative } from "node:path";

/** The options of strace that {@link syncViolations} needs. */
export const traceOptions = [
  ...["-y", "-x", "-s8", "-e"],
  "trace=/^(open|mkdir|rmdir|rename|unlink|link|p?write|ftruncate|copy_file_range|sendfile|f(data)?sync)",
];

/** A process writes to a file of this name when it reports all earlier changes as durable. */
export const acknowledgementFile = "acknowledged";

/** A power cut may lose these files. */
const volatile = /\/lock[^/]*$|-(committed|journal)$/;
/** These names tell a start how to interpret the other files, so no change may overtake them in either direction. */
const barrier = /(?<!before-repair)\/(identity\.json|\w+\.incomplete|recovery\.(ready|outgoing))$/;
/** Other files may reappear after their removal. */
const removedDurably = /\/(quarantine\.json|\w+\.incomplete|recovery\.ready)$/;
/** The header of a frame that ends a transaction has a database size in its second word. */
const frameHeader = /"(?:\\x..){4}((?:\\x..){4})"\.\.\., 24, /;
/** The zeros of the preallocator. */
const padding = /"(\\x00){8}"\.\.\., 262144, /;

/** A change that a power cut could still undo. */
interface Change {
  readonly kind: "content" | "commit" | "name" | "removal";
  readonly path: string;
}

/** Returns each violation under `root`, which must be empty at the start of the trace, and counts the acknowledgements. */
export function syncViolations(trace: string, root: string) {
  const disk = new Disk(root);
  /** By thread. */
  const running = new Map<string, { readonly text: string; readonly covered: readonly Change[] }>();
  for (const [, thread, text] of trace.matchAll(/^(\d+) +(.*)$/gm)) {
    if (text.includes(root) && !text.startsWith("<..."))
      running.set(thread, { text, covered: disk.coveredBy(/^\w+sync\(\d+<(.*?)>/.exec(text)?.[1]) });
    const call = running.get(thread);
    if (call === undefined || text.endsWith("<unfinished ...>")) continue;
    running.delete(thread);
    if (/= -1 /.test(text)) continue;
    for (const change of call.covered) disk.unsynced.delete(change); // only the changes before the sync began
    disk.apply(call.text);
  }
  return { violations: [...disk.violations], acknowledgements: disk.acknowledgements };
}

class Disk {
  readonly unsynced = new Set<Change>();
  readonly violations = new Set<string>();
  acknowledgements = 0;
  private readonly existing = new Set<string>();

  constructor(private readonly root: string) {}

  coveredBy(synced: string | undefined): readonly Change[] {
    if (synced === undefined) return [];
    return [...this.unsynced].filter((change) => (isContent(change) ? change.path : dirname(change.path)) === synced);
  }

  apply(text: string): void {
    const absolute = text.replaceAll(/\w+<[^>]*>, "\//g, '"/').replace(/^(\w+at\()\d+<([^>]*)>, "/, '$1"$2/');
    const [path, second] = [...absolute.matchAll(/[<"](\/[^>"]*)/g)].map((match) => match[1]);
    if (basename(path) === acknowledgementFile) {
      if (/^p?write/.test(text)) this.require(`acknowledgement ${++this.acknowledgements}`, isNeeded);
    } else if (volatile.test(path) || padding.test(text)) return;
    else if (/^(mkdir|open.*O_CREAT)/.test(text)) this.create(path);
    else if (text.startsWith("link")) this.create(second);
    else if (text.startsWith("rename")) this.rename(path, second);
    else if (/^(unlink|rmdir)/.test(text)) this.remove(path);
    else if (text.startsWith("copy_file_range")) this.write(second, text);
    else if (/^(p?write|ftruncate|sendfile)/.test(text)) this.write(path, text);
  }

  private create(path: string): void {
    if (this.existing.has(path)) return;
    this.existing.add(path);
    this.add({ kind: "name", path });
  }

  private write(path: string, text: string): void {
    if (path.endsWith(".incomplete")) return; // a mark is empty
    const action = `a write to ${relative(this.root, path)}`;
    if (text.includes("(deleted)")) return this.require(action, (change) => change.path === path);
    this.requireOtherCopy(path);
    const [, pages] = (path.endsWith("-wal") && frameHeader.exec(text)) || [];
    if (pages !== undefined) this.require(action, ({ kind }) => kind === "commit"); // only one transaction may be torn
    this.add({ kind: /[1-9a-f]/.test(pages ?? "") ? "commit" : "content", path });
  }

  private rename(from: string, to: string): void {
    const isBarrier = barrier.test(from) || barrier.test(to);
    this.require(`the rename to ${relative(this.root, to)}`, (change) =>
      change.path === from ? isContent(change) : isNeeded(change) && (isBarrier || change.path.startsWith(`${from}/`)),
    );
    this.existing.delete(from);
    this.existing.add(to);
    this.add({ kind: "name", path: to });
    // The old data of a recovery is intact under either name.
    if (!from.endsWith("recovery.old")) this.unsynced.add({ kind: "name", path: from });
  }

  private remove(path: string): void {
    this.requireOtherCopy(path);
    for (const change of this.unsynced) if (change.path === path) this.unsynced.delete(change);
    if (barrier.test(path)) this.require(`the removal of ${basename(path)}`, isNeeded);
    this.existing.delete(path);
    this.add({ kind: "removal", path });
  }

  /** The database and its write-ahead log never have unsynced changes at the same time. */
  private requireOtherCopy(path: string): void {
    const other = path.endsWith("-wal") ? path.slice(0, -4) : `${path}-wal`;
    this.require(`a change of ${basename(path)}`, (change) => change.path === other && isContent(change));
  }

  private add(change: Change): void {
    this.require(`a change of ${basename(change.path)}`, (other) => !isContent(other) && barrier.test(other.path));
    const previous = [...this.unsynced].find(({ kind, path }) => kind === change.kind && path === change.path);
    this.unsynced.delete(previous);
    this.unsynced.add(change);
  }

  private require(action: string, mustBeDurable: (change: Change) => boolean): void {
    for (const { kind, path } of [...this.unsynced].filter(mustBeDurable))
      this.violations.add(`${action} precedes the sync of the ${kind} of ${relative(this.root, path)}`);
  }
}

function isContent({ kind }: Change): boolean {
  return kind === "content" || kind === "commit";
}

function isNeeded({ kind, path }: Change): boolean {
  return kind === "removal" ? removedDurably.test(path) : !path.endsWith(".tmp");
}
