/** Formats an event as a readable line: `12:05:35.493  node 2  votes for node 1 in term 5`. */
import type { ReceivedEvent } from "../../src/events/mod.ts";
import { escapeText } from "./escape.ts";
import { localZone } from "./local_time.ts";
import type { Output, Style } from "./output.ts";

/** The colours of the most important events. */
const styles: Readonly<Record<string, Style>> = {
  elected: "green",
  "stepped-down": "yellow",
  "tail-cut": "yellow",
  "peer-lost": "red",
  "faults-set": "red",
  "election-timeout": "yellow",
};

/** `time` is in milliseconds since 1970, and is shown in the local time zone. */
export function eventLine({ json }: ReceivedEvent, time: number, output: Pick<Output, "paint">): string {
  const text = escapeText(json.text);
  const style = styles[json.kind];
  const sentence = style === undefined ? text : output.paint(style, text);
  return `${output.paint("dim", clockText(time))}  node ${json.node}  ${sentence}\n`;
}

function clockText(time: number): string {
  return new Date(time + localZone()(time)).toISOString().slice(-13, -1);
}
