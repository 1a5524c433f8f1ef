/** The default export of a CommonJS package. Bun unwraps it, while Deno and Node.js return the whole module. */
export function defaultExport<Exported extends object>(imported: Exported): Exported {
  return "default" in imported ? (imported.default as Exported) : imported;
}
