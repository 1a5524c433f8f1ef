import { relative } from "node:path";
import process from "node:process";
import { runsAllSetups } from "./all_setups.ts";

/** The command that runs the current test file again, with the variables that select its cases. */
export function repeatCommand(variables: Readonly<Record<string, number>>): string {
  const settings = Object.entries({ ...(runsAllSetups && { ALL_SETUPS: 1 }), ...variables });
  return `${settings.map((entry) => entry.join("=")).join(" ")} npm test -- ${relative(process.cwd(), Bun.main)}`;
}
