/** `proa man`: the manual pages of all commands. */
import { command, option, rest } from "../../parser/command.ts";
import { text } from "../../parser/values.ts";

const man = command({
  path: ["man"],
  connects: false,
  summary: "Print a manual page, or write all of them",
  description:
    "The pages contain the text of proa help in man format. --dir writes one file per command, such as proa-kv-put.1.",
  args: { command: rest(text, "the command, such as kv put (default: the main page)") },
  options: { dir: option("directory", text, "write all pages to this directory, created if missing") },
  examples: [
    { command: "proa man kv put | man -l -", description: "read one page" },
    { command: "proa man --dir ~/.local/share/man/man1", description: "then man proa-kv-put finds them" },
  ],
});

export const manCommands = [man];
