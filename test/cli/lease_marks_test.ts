/** The marks with which an export tells an import to skip a key that is named by its lease. */
import { expect, test } from "bun:test";
import { LeaseMarks, markComment, markedJsonName } from "../../cli/import/lease_marks.ts";

function isSkipped(marks: LeaseMarks, name: string): boolean {
  return marks.apply({ line: 1, command: { key: Buffer.from(name), value: new Uint8Array() } }).dropped === "lock";
}

test("a mark is found for every last digit and sign of an id, alone in its file, and marks no other key", () => {
  for (const digit of "0123456789abcdef") {
    for (const id of [`694d${digit}`, `-7b${digit}`]) {
      const name = `web/${id}`;
      const json = `{"web":{"${markedJsonName(id)}":"1","port":"80"}}`;
      expect(JSON.parse(json).web[id]).toBe("1");
      for (const marks of [
        new LeaseMarks().readJson(json),
        new LeaseMarks().readComments(markComment(Buffer.from(name))),
      ])
        expect([id, isSkipped(marks, name), isSkipped(marks, "web/port")]).toEqual([id, true, false]);
      expect(isSkipped(new LeaseMarks().readJson(JSON.stringify(JSON.parse(json))), name)).toBe(false);
    }
  }
});
