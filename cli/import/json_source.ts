/** Streams the keys of JSON input: splits it into values, parses each value, and interprets it as {@link JsonReader} does. */
import type { JsonFormat, Source } from "./formats.ts";
import { JsonReader, type ParsedPiece } from "./json_pairs.ts";
import { JsonSplitter, type JsonPiece } from "./json_splitter.ts";
import { parseStrict, parseWithComments, type ParsedJson } from "./json_text.ts";
import { badLine, type Pair } from "./pair.ts";
import { utf8Text } from "../../src/lib/key_text.ts";
import { isRecord } from "../../src/lib/json.ts";
import { firstInvalidLine, notUtf8 } from "../../src/lib/text_encoding.ts";

export class JsonSource extends JsonReader implements Source {
  readonly titleLines = 0;
  private readonly splitter: JsonSplitter;
  private keys = 0;

  constructor(
    private readonly chunks: AsyncIterable<Uint8Array>,
    from: JsonFormat | null,
  ) {
    super(from);
    this.splitter = new JsonSplitter(from !== "json");
  }

  async *pairs(): AsyncGenerator<readonly Pair[], void, void> {
    for await (const chunk of this.chunks) yield await this.parse(this.splitter.push(chunk));
    const unfinished = this.splitter.unfinishedObject();
    if (unfinished !== null) {
      const { rejectEarlyError } = await import("./json_comments.ts");
      rejectEarlyError(new TextDecoder().decode(unfinished.bytes), unfinished.line);
    }
    yield await this.parse(this.splitter.finish());
    yield this.finish(this.keys);
  }

  private async parse(pieces: readonly JsonPiece[]): Promise<readonly Pair[]> {
    const pairs: Pair[] = [];
    for (const piece of pieces) {
      const { bytes, line } = piece;
      const text = utf8Text(bytes);
      if (text === null) throw badLine(line + firstInvalidLine(bytes) - 1, `it ${notUtf8}`);
      const parsed = parseStrict(text, line) ?? (text.startsWith("{") ? await parseWithComments(text, line) : null);
      for (const pair of this.push(objectOf(parsed, piece))) pairs.push(pair);
    }
    this.keys += pairs.length;
    return pairs;
  }
}

function objectOf(parsed: ParsedJson | null, { line, position }: JsonPiece): ParsedPiece {
  if (parsed === null || !isRecord(parsed.value)) throw badLine(line, "it is not a JSON object");
  return { value: parsed.value, text: parsed.text, line, position };
}
