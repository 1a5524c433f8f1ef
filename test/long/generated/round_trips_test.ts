/** Generated keys through export and import, and through a delete and its undo. steps/round_trips.sh has the checks. */
import { test } from "bun:test";
import fc from "fast-check";
import { leftOut } from "../../helpers/tools.ts";
import { byteWord, quoted, textWord } from "./byte_words.ts";
import { generatedTimeoutMs } from "./check_generated.ts";
import { checkScripts, obstacle, sequenceOf } from "./check_scripts.ts";

/** Text that some format reads as a number, a date or a constant. */
const scalar = fc.oneof(
  fc.stringMatching(/^[-+]?[019]{1,2}(\.[01]{1,2})?(e[01])?$/),
  fc.constantFrom(
    "true",
    "no",
    "null",
    "inf",
    "nan",
    "0x1F",
    "1_000",
    "9007199254740993",
    "07:32:00",
    "1979-05-27 07:32:00Z",
  ),
);
/** Names are percent-encoded. */
const put = (names: readonly string[], value: fc.Arbitrary<string>) =>
  fc.tuple(fc.constantFrom(...names), value).map((words) => `put ${quoted(...words)}`);
const plainKey = put(["a", "B_1", "c.d", "0", "true", "__proto__"], fc.oneof(scalar, textWord));
/** Some formats cannot hold these keys, so a case has few of them. */
const specialKey = fc.oneof(
  put(["e/f", "e/0", "a/b", "g%20%C3%A9", "%FF"], byteWord),
  fc.constantFrom("10.0.0.1:80", "web-1.example.com", '{"Addr":"web"}').map((value) => `register web ${quoted(value)}`),
);
const keys = fc
  .tuple(fc.array(plainKey, { minLength: 1, maxLength: 6 }), fc.array(specialKey, { maxLength: 2 }))
  .map((parts) => parts.flat());

const trips = [
  "delete_and_undo",
  ...["jsonl", "json", "yaml", "env", "dir"].map((format) => `export_and_import ${format}`),
];
const settings = fc.array(scalar, { minLength: 1, maxLength: 2 }).map((values) => `pipe_settings ${quoted(...values)}`);
const rounds = [...trips.map((trip) => keys.map((puts) => [...puts, trip].join("; "))), settings, settings];

test.skipIf(obstacle !== null)(
  `keys survive an export, an import and the undo of a delete${leftOut(obstacle)}`,
  () => {
    const scripts = sequenceOf([...rounds, ...rounds]).map((lines) => lines.map((line) => `clear_keys; ${line}`));
    return checkScripts({ steps: "round_trips.sh", scripts, runs: 1 });
  },
  generatedTimeoutMs,
);
