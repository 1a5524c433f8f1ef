/**
 * A new route, a new field of a response, a higher feature level or a further flag in a printed command breaks no program,
 * but some released tests expect exactly those of their release. These edits make those tests accept such additions. A
 * route or a field that is missing or has changed still fails.
 */
const jsonValue = String.raw`[\\w.-]+|"[^"]*"|\\[[^\\]]*\\]|\\{[^}]*\\}`;

/** Removes those flags from a line or a JSON array. The release already named the space in the grant of a lock. */
const withoutTarget = String.raw`.replace(/((?<!--lock \S+) --space default)? --cluster-id [\w-]+|(,"--space","default")?,"--cluster-id","[\w-]+"/g, "")`;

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
  // A new cluster may have a higher feature level.
  { file: "test/e2e/transcript.ts", find: "=== supportedLevel", replace: ">= supportedLevel" },
  { file: "test/long/server/moves_test.ts", find: "=== supportedLevel", replace: ">= supportedLevel" },
  // A printed command may name its cluster and the space `default`.
  {
    file: "test/helpers/run.ts",
    find: "resolve({ status, stdout, stderr })",
    replace: `resolve({ status, stdout: stdout${withoutTarget}, stderr: stderr${withoutTarget} })`,
  },
  { file: "test/long/reader.ts", find: "withoutTimes(output)", replace: `withoutTimes(output${withoutTarget})` },
  { file: "test/e2e/transcript.ts", find: "return text.split(", replace: `return text${withoutTarget}.split(` },
];
