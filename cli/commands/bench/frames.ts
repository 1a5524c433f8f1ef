/** Encodes the requests of `proa bench` with random keys, and checks the responses. Has no clock and does no I/O. */
import { assert } from "../../../src/lib/assert.ts";
import { ByteReader } from "../../../src/lib/bytes/byte_reader.ts";
import { ByteWriter } from "../../../src/lib/bytes/byte_writer.ts";
import { CorruptError } from "../../../src/lib/errors.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { readGetResponse, readResult, writeGet, writePut } from "../../../src/wire/mod.ts";
import type { KeyHistory, RecordedRequest } from "./history.ts";
import { type BenchPlan, benchPrefix, type Operation } from "./plan.ts";

/** A batch of requests. */
export interface Frame {
  readonly op: Operation;
  readonly count: number;
  /** Commands or queries; valid until the next frame is made. */
  readonly body: Uint8Array;
  /** One for each request if the run is checked, else empty. */
  readonly recorded: readonly RecordedRequest[];
}

/** A key is the prefix and this many digits. */
const keyDigits = 10;
const keyPrefix = new TextEncoder().encode(benchPrefix);

export class FrameBuilder {
  private readonly writer = new ByteWriter(64 * 1024);
  private readonly random = seededRandom(1);
  private readonly key = new Uint8Array(keyPrefix.length + keyDigits);
  private readonly value: Uint8Array;

  /** `history` records every request and chooses its key; null without `--check`. */
  constructor(
    private readonly plan: Pick<BenchPlan, "keyCount" | "valueBytes">,
    private readonly history: KeyHistory | null,
  ) {
    this.key.set(keyPrefix);
    this.value = Uint8Array.from({ length: plan.valueBytes }, () => this.random.integer(0, 255));
  }

  /** `count` requests on keys at random. */
  frame(op: Operation, count: number): Frame {
    const { writer, history } = this;
    const recorded: RecordedRequest[] = [];
    writer.reset();
    for (let i = 0; i < count; i++) {
      if (history === null) this.write(op, this.keyOf(this.random.integer(0, this.plan.keyCount - 1)));
      else recorded.push(this.writeRecorded(history, op));
    }
    return { op, count, body: writer.peek(), recorded };
  }

  /** Puts of the keys from number `first` on. */
  fill(first: number, count: number): Frame {
    this.writer.reset();
    for (let i = 0; i < count; i++) this.write("put", this.keyOf(first + i));
    return { op: "put", count, body: this.writer.peek(), recorded: [] };
  }

  /** Records the results in the history. Throws {@link CorruptError} unless `body` has one per request. */
  readResponses({ op, count, recorded }: Frame, body: Uint8Array): void {
    const reader = new ByteReader(body);
    for (let i = 0; i < count; i++) {
      const record = recorded[i];
      if (record !== undefined) record.succeeded(op === "put" ? null : foundValue(reader));
      else if (op === "get") reader.skip(reader.u32());
      if (op === "put" && readResult(reader).status !== "ok")
        throw new CorruptError("a put without a condition failed");
    }
    if (reader.remaining > 0) throw new CorruptError("more responses than requests");
  }

  private writeRecorded(history: KeyHistory, op: Operation): RecordedRequest {
    const record = history.begin(op);
    new DataView(this.value.buffer).setFloat64(0, record.value);
    this.write(op, record.key);
    return record;
  }

  private write(op: Operation, key: Uint8Array): void {
    if (op === "put") writePut(this.writer, { key, value: this.value, ifRevision: null });
    else writeGet(this.writer, key);
  }

  /** The same value for every put. */
  private keyOf(number: number): Uint8Array {
    assert(number < 10 ** keyDigits, "key number has more than ten digits");
    let rest = number;
    for (let position = this.key.length - 1; position >= keyPrefix.length; position--) {
      this.key[position] = 48 + (rest % 10);
      rest = Math.floor(rest / 10);
    }
    return this.key;
  }
}

/** The number in the value that a get returned; 0 if the key does not exist. */
function foundValue(reader: ByteReader): number {
  const { state } = readGetResponse(reader);
  if (state === null) return 0;
  const { buffer, byteOffset } = state.value;
  return new DataView(buffer, byteOffset).getFloat64(0);
}
