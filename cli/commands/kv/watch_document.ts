/** The content of the one file of `proa kv watch --prefix app/ --write app.json`: the typed document of the prefix. */
import { statSync } from "node:fs";
import type { Context } from "../../context.ts";
import { yamlText } from "../../export/yaml_text.ts";
import { formatOfFileName } from "../../import/detection.ts";
import { escapeBytes, escapeControls } from "../../output/escape.ts";
import { warn, warnings } from "../../output/output.ts";
import { usageError } from "../../parser/usage_error.ts";
import type { Client } from "../../../src/client/client.ts";
import { KeyValue } from "../../../src/client/keys/key_value.ts";
import { backoffMs } from "../../../src/client/retry.ts";
import { isOutage, type MirroredState } from "../../../src/client/watch/mirror.ts";
import { followTypedKeys, type TypedState } from "../../../src/client/watch/typed_keys.ts";
import { DocumentError, documentOf } from "../../../src/lib/documents/document.ts";
import { jsonText } from "../../../src/lib/documents/document_json.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { pause } from "../../../src/lib/async/sleep.ts";
import { orNull } from "../../../src/lib/system_errors.ts";
import { systemClock } from "../../../src/runtime/system_clock.ts";

interface DocumentRequest {
  readonly path: string;
  readonly prefix: Uint8Array;
  readonly space: string;
  /** How many states to write. A watch for a single state fails where another would wait. */
  readonly count: number;
  readonly allowEmpty: boolean;
}

export class DocumentFile {
  /** Until then, the watch is bound to no cluster. */
  hasFoundKeys = false;
  /** The warning that says why the file is out of date; null while it is current. */
  private warning: string | null = null;

  private constructor(
    private readonly request: DocumentRequest,
    private readonly format: "json" | "yaml",
    private readonly context: Context,
  ) {}

  /** Null if the path stands for a directory. Throws USAGE if its name implies a format other than JSON or YAML. */
  static at(request: DocumentRequest, context: Context): DocumentFile | null {
    const format = formatOfFileName(request.path);
    if (format === null || orNull(() => statSync(request.path).isDirectory()) === true) return null;
    if (format === "json" || format === "yaml") return new DocumentFile(request, format, context);
    const hint = "end the path in .json or .yaml, or in / for a directory; proa run --restart keeps variables current";
    throw usageError("kv watch", `--write cannot write a prefix as ${format}`, hint);
  }

  /**
   * Each state has one item, whose value is the content of the file, or no item if the file must stay as it is. The content
   * is made on first use, because a burst has many states that are never written.
   */
  async *states(client: Client, options: { readonly signal: AbortSignal }): AsyncGenerator<MirroredState, void, void> {
    const { prefix, count } = this.request;
    for (let tries = 1; ; tries++) {
      try {
        for await (const keys of followTypedKeys({ store: client, clock: systemClock }, prefix, options)) {
          const read = (): readonly KeyValue[] => this.itemsOf(keys);
          let items: readonly KeyValue[] | undefined;
          yield {
            revision: keys.revision,
            get items() {
              return (items ??= read());
            },
          };
        }
      } catch (error) {
        // A host that starts during an outage runs its service with the file of the last run.
        if (count === 1 || options.signal.aborted || !(error instanceof ProaError && isOutage(error))) throw error;
      }
      await pause(systemClock, backoffMs(tries), options);
    }
  }

  private itemsOf(keys: TypedState): readonly KeyValue[] {
    const { path, prefix, count } = this.request;
    const content = this.contentOf(keys);
    if (content instanceof ProaError && count === 1) throw content;
    const warning = typeof content === "string" ? null : `${path} is not updated: ${content.problem}`;
    if (this.warning !== null && warning !== this.warning) warnings.printed.delete(this.warning);
    if (this.warning !== null && warning === null) this.context.output.note(`proa: ${path} is current again`);
    this.warning = warning;
    if (warning !== null) warn(warning);
    const stamps = { createRevision: keys.revision, modRevision: keys.revision, version: 1, lease: 0 };
    return typeof content === "string" ? [new KeyValue(prefix, Buffer.from(content), stamps)] : [];
  }

  private contentOf({ items, types }: TypedState): string | ProaError {
    const { path, prefix, space, allowEmpty } = this.request;
    const action = `write ${path}`;
    this.hasFoundKeys ||= items.length > 0;
    if (items.length === 0 && !allowEmpty) {
      const problem = `there are no keys without a lease under ${escapeBytes(prefix)} in the space ${space}`;
      const hint = "check the prefix and the space; if the document may be empty, add --allow-empty";
      return new ProaError("NOT_FOUND", { action, problem }, { hint });
    }
    try {
      const document = documentOf({ prefix, items, types });
      return this.format === "json" ? jsonText(document) : yamlText(document);
    } catch (error) {
      if (!(error instanceof DocumentError)) throw error;
      const problem = `it cannot hold the key ${escapeBytes(error.key)}: ${escapeControls(error.problem)}`;
      return new ProaError("INVALID_DOCUMENT", { action, problem }, { hint: "change or delete that key" });
    }
  }
}
