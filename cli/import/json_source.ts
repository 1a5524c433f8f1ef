/** Streams the keys of JSON input: splits it into values, parses each value, and passes it to the reader. */
import type { JsonFormat, Source } from "./formats.ts";
import { JsonReader, type ParsedPiece } from "./json_pairs.ts";
import { JsonSplitter, type JsonPiece } from "./json_splitter.ts";
import { parseStrict, parseWithComments, type ParsedJson } from "./json_text.ts";
import { badLine, type Gap, type Pair } from "./pair.ts";
import { nullNotes } from "./tree.ts";
import { utf8Text } from "../../src/lib/key_text.ts";
import { isRecord } from "../../src/lib/json.ts";
import { firstInvalidLine, notUtf8 } from "../../src/lib/text_encoding.ts";

export class JsonSource implements Source {
  readonly titleLines = 0;
  private readonly reader: JsonReader;
  private readonly splitter: JsonSplitter;
  private keys = 0;

  constructor(
    private readonly chunks: AsyncIterable<Uint8Array>,
    from: JsonFormat | null,
  ) {
    this.reader = new JsonReader(from);
    this.splitter = new JsonSplitter(from !== "json");
  }

  get form(): JsonFormat {
    return this.reader.form;
  }

  get notes(): readonly string[] {
    const encoded = "warning: all values look like base64, and were not decoded; --from consul decodes them";
    return [...nullNotes(this.reader.nulls), ...(this.reader.looksEncoded ? [encoded] : [])];
  }

  get exportPrefix(): Uint8Array {
    return this.reader.frame.prefix;
  }

  get hasNested(): boolean {
    return this.reader.hasNested;
  }

  get partial(): Gap | null {
    return this.reader.gap;
  }

  async *pairs(): AsyncGenerator<readonly Pair[], void, void> {
    for await (const chunk of this.chunks) yield await this.read(this.splitter.push(chunk));
    const unfinished = this.splitter.unfinishedObject();
    if (unfinished !== null) {
      const { rejectEarlyError } = await import("./json_comments.ts");
      rejectEarlyError(new TextDecoder().decode(unfinished.bytes), unfinished.line);
    }
    yield await this.read(this.splitter.finish());
    yield this.reader.finish(this.keys);
  }

  private async read(pieces: readonly JsonPiece[]): Promise<readonly Pair[]> {
    const pairs: Pair[] = [];
    for (const piece of pieces) {
      const { bytes, line } = piece;
      const text = utf8Text(bytes);
      if (text === null) throw badLine(line + firstInvalidLine(bytes) - 1, `it ${notUtf8}`);
      const parsed = parseStrict(text, line) ?? (text.startsWith("{") ? await parseWithComments(text, line) : null);
      for (const pair of this.reader.push(objectOf(parsed, piece))) pairs.push(pair);
    }
    this.keys += pairs.length;
    return pairs;
  }
}

function objectOf(parsed: ParsedJson | null, { line, position }: JsonPiece): ParsedPiece {
  if (parsed === null || !isRecord(parsed.value)) throw badLine(line, "it is not a JSON object");
  return { value: parsed.value, text: parsed.text, line, position };
}
