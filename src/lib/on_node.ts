/** Whether this is really Node.js. Bun and Deno also report a Node.js version, but define their own globals. */
export const onNode =
  typeof process === "object" && "node" in process.versions && !("Bun" in globalThis) && !("Deno" in globalThis);
