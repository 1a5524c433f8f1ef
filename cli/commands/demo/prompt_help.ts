/** The output of `help` at the demo's prompt, wrapped to the terminal. */
import { pageText } from "../../parser/help_layout.ts";

export function promptHelp(columns: number): string {
  const text = "Type a command without the word proa: kv put a 1, kv get a, cluster status, leader transfer";
  return pageText([text, { title: "This demo", rows }], columns);
}

const rows = [
  ["kill N|leader, restart N", "crash and restart nodes"],
  ["status, logs [N]", "show processes and logs"],
  ["pause N|leader, resume N", "suspend and resume nodes"],
  ["partition 1/2,3", "cut the links between groups of nodes"],
  ["delay 1-2 50ms, drop 1-3 20%", "add latency or message loss"],
  ["heal", "remove all injected faults"],
  ["help [command]", "describe a command"],
  ["quit", "stop the nodes; the data is kept"],
] as const;
