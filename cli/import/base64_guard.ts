/** Rejects records that may be a Consul export without `flags`: guessing either way would store wrong values. */
import { badLine } from "./pair.ts";
import type { Pair } from "./pair.ts";
import { utf8Text } from "../../src/client/keys/key_text.ts";

/** How many records are held back before the decision. */
const heldMax = 200;

/** Whether a series of values looks like base64. */
export class Base64Evidence {
  /** False once a value is not valid base64. */
  isPossible = true;
  isLikely = false;

  add({ command }: Pair): void {
    if (!this.isPossible) return;
    const text = Buffer.from(command.value).toString("latin1");
    const decoded = Buffer.from(text, "base64");
    this.isPossible = decoded.toString("base64") === text;
    // Words such as "true" are valid base64 too, but they have no padding and do not decode to text.
    this.isLikely =
      this.isPossible && (this.isLikely || text.endsWith("=") || /^[\P{C}\t\r\n]{3,}$/u.test(utf8Text(decoded) ?? ""));
  }
}

export class Base64Guard {
  /** The records so far, all with values that are valid base64; null once the list is known to be plain text. */
  private held: Pair[] | null = [];
  private readonly evidence = new Base64Evidence();

  /** Returns the pairs that can be imported now. Throws USAGE. */
  push(pair: Pair): readonly Pair[] {
    if (this.held === null) return [pair];
    this.held.push(pair);
    this.evidence.add(pair);
    return this.evidence.isPossible && this.held.length < heldMax ? [] : this.finish();
  }

  /** Returns the pairs that were held back. Throws USAGE. */
  finish(): readonly Pair[] {
    const held = this.held ?? [];
    this.held = null;
    if (!this.evidence.isLikely) return held;
    throw badLine(
      held[0]?.line ?? 1,
      "all values look like base64, as in a Consul export",
      "--from consul decodes the values, --from proa stores them as they are",
    );
  }
}
