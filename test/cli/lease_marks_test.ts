/** The marks with which an export tells an import to skip a key that has a lease. */
import { expect, test } from "bun:test";
import { LeaseMarks, markComment, markedJsonName } from "../../cli/import/lease_marks.ts";

function isSkipped(marks: LeaseMarks, name: string): boolean {
  return (
    marks.apply({ line: 1, command: { key: Buffer.from(name), value: new Uint8Array() } }).dropped === "leased_key"
  );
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

test("a JSON mark keeps any name that has an ASCII letter or digit, and the escapes of serializers are no marks", () => {
  for (const name of ["claim", "Z", 'a "b"', "job-ü", "x\\", "a\n"]) {
    const json = `{"${markedJsonName(name)}":"1"}`;
    expect([Object.keys(JSON.parse(json)), isSkipped(new LeaseMarks().readJson(json), name)]).toEqual([[name], true]);
  }
  expect(markedJsonName("ü-")).toBeNull();
  expect(isSkipped(new LeaseMarks().readJson('{"a\\u003c":"1"}'), "a<")).toBe(false);
});
