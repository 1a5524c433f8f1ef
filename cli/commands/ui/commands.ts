/** `proa ui`: the dashboard in the browser. */
import { command, flag, option } from "../../parser/command.ts";
import { text } from "../../parser/values.ts";

const ui = command({
  path: ["ui"],
  inSpace: true,
  summary: "Open the dashboard in a browser",
  description:
    "Uses the first endpoint that responds. Every node serves the dashboard unless it runs with --no-ui. " +
    "A demo's URL includes the secret for fault injection. Without a browser, the URL is only printed.",
  args: {},
  options: {
    print: flag("print the URL without opening a browser"),
    dir: option("directory", text, "the directory of a demo that was started with --dir"),
  },
  examples: [
    { command: "proa ui", description: "the current context, the running demo or the default ports" },
    { command: "proa ui -e 10.0.0.1:5001", description: "a remote cluster" },
    { command: "proa ui --space team-a", description: "show the nodes, events and keys of one space" },
    { command: "proa ui --print", description: "for a browser on another machine, through a tunnel" },
  ],
  run: async ({ options }, context) => (await import("./open.ts")).openDashboard(options, context),
});

export const uiCommands = [ui] as const;
