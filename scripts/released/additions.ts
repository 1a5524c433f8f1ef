/**
 * A new route or a new field of a response breaks no program, but some released tests list all of them. These edits
 * make those tests accept such additions. A route or a field that is missing or has changed still fails.
 */
const jsonValue = String.raw`[\\w.-]+|"[^"]*"|\\[[^\\]]*\\]|\\{[^}]*\\}`;

export const toleratedAdditions = [
  {
    // Further fields may precede a field or the end of an object.
    file: "test/e2e/transcript.ts",
    find: ".map(escaped).join(",
    replace: String.raw`.map((part) => escaped(part).replace(/,"|\\\}/g, '(?:,"\\w+":(?:${jsonValue}))*$&')).join(`,
  },
  {
    // Further routes may precede a route in the list of the OpenAPI document.
    file: "test/e2e/transcript.ts",
    find: 'if (line === "…") return',
    replace: String.raw`if (/^"\/.*":\{$/.test(line)) return '(?:"/.*":\\{\\n)*' + escaped(line) + "\\n";
    if (line === "…") return`,
  },
  // A response may have fields that the released OpenAPI document lacks.
  { file: "test/helpers/json_schema.ts", find: "[`${where} is not described`]", replace: "[]" },
];
