/** The width of the terminal. Loads `node:tty`, which is slow: only help needs it. */
import { isatty, WriteStream } from "node:tty";
import type { Environment } from "../context.ts";

/** The width if there is no terminal. */
const columnsDefault = 80;

/** COLUMNS, or else the width of whichever of stdout, stderr and stdin is a terminal. */
export function terminalColumns(env: Environment): number {
  const wanted = Number(env["COLUMNS"]);
  if (Number.isSafeInteger(wanted) && wanted > 0) return wanted;
  const terminal = [1, 2, 0].find((descriptor) => isatty(descriptor));
  const columns = terminal === undefined ? 0 : new WriteStream(terminal).columns;
  return columns > 0 ? columns : columnsDefault;
}
