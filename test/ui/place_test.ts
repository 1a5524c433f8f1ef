/** The URLs of the dashboard, and the editor's choice of syntax. */
import { expect, test } from "bun:test";
import { bytesOfText } from "../../src/ui/page/bytes.ts";
import { placeOf, queryOf } from "../../src/ui/page/place.ts";
import { jsonError, syntaxOf } from "../../src/ui/page/value_syntax.ts";

test("a URL preserves every byte of a key", () => {
  const key = String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte)) + "&at=1%41";
  const place = { space: "team-a", key, at: "2026-03-01T14:30:00+01:00" };
  expect(placeOf(new URL(`http://host/${queryOf(place)}`).search)).toEqual(place);
});

test("a URL is readable and omits defaults", () => {
  expect(queryOf({ space: "default", key: "app/db:url", at: null })).toBe("?key=app/db:url");
  expect(queryOf(placeOf("?space=&key=&monkey=1"))).toBe("");
});

test("a typed URL may contain unescaped characters", () => {
  expect(placeOf("?key=a+b=100%/é").key).toBe(bytesOfText("a+b=100%/é"));
});

test("the editor chooses the syntax by the key, then by the text", () => {
  expect([syntaxOf("a.yml", "{}"), syntaxOf("a.json", "x: 1")]).toEqual(["yaml", "json"]);
  const texts = [' {"a": 1}', "[1, 2]", "# note\r\nport: 80", "[section]\na=1", "postgres://db/app", ""];
  expect(texts.map((text) => syntaxOf("a", text))).toEqual(["json", "json", "yaml", "text", "text", "text"]);
  expect(["\uFEFF{}", "", "{"].map((text) => jsonError(text) === null)).toEqual([true, true, false]);
});
