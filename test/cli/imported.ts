/** Reads a text as an import does, without a cluster. */
import { sourceOf } from "../../cli/import/source.ts";
import type { ImportFormat, SourceOptions } from "../../cli/import/source.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** The form that was recognised and each `key=value`; the message and hint where the text is refused. */
export async function importedFrom(
  content: string,
  from: ImportFormat | null = null,
  options: SourceOptions = {},
): Promise<readonly string[] | string> {
  const text = new TextDecoder();
  async function* chunks(): AsyncGenerator<Uint8Array, void, void> {
    yield await Promise.resolve(new TextEncoder().encode(content));
  }
  try {
    const source = await sourceOf(chunks(), from, options);
    const found: string[] = [];
    for await (const pairs of source.pairs())
      for (const { command } of pairs) found.push(`${text.decode(command.key)}=${text.decode(command.value)}`);
    return [source.form, ...found];
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    return `${error.message} (${error.hint ?? ""})`;
  }
}
