/** `proa ui`: the dashboard in the browser. */
import { command, flag, option } from "../../parser/command.ts";
import { integer, text } from "../../parser/values.ts";

const ui = command({
  path: ["ui"],
  inSpace: true,
  summary: "Open the dashboard in a browser",
  description:
    "At an interactive shell, the dashboard of a cluster with TLS or users is served on 127.0.0.1 until Ctrl-C, signed in with " +
    "the credentials of this command. Otherwise proa ui opens the address of the first node that responds, and exits. " +
    "--timeout limits the search for a node.",
  timeLimit: "step",
  options: {
    print: flag("print the URL without opening a browser"),
    port: option(
      "port",
      integer(0, 65_535),
      "serve the dashboard on this port of 127.0.0.1, also in a script; 0 picks a free port",
    ),
    dir: option("directory", text, "the directory of a demo that was started with --dir"),
  },
  examples: [
    { command: "proa ui", description: "the current context, the running demo or the default ports" },
    { command: "proa ui -e 10.0.0.1:5001", description: "a remote cluster" },
    { command: "proa ui --space team-a", description: "show the nodes, events and keys of one space" },
    {
      command: "proa ui --port 8080 --print",
      description: "for a browser on another machine, through ssh -L 8080:127.0.0.1:8080",
    },
  ],
});

export const uiCommands = [ui] as const;
