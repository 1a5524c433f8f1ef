/** `proa completion`: Tab completion for shells. */
import { command, required, rest } from "../../parser/command.ts";
import { text, choice } from "../../parser/values.ts";

const completion = command({
  path: ["completion"],
  connects: false,
  summary: "Print a shell completion script",
  description:
    "Completes commands, options and their values. The script also calls this command to complete keys, lease ids " +
    "and node ids from the running cluster, and waits up to 150 ms (or --timeout) for a response.",
  args: {
    shell: required(choice("bash", "zsh", "fish"), "bash, zsh or fish"),
    line: rest(text, "used by the script: the partial command line to complete"),
  },
  examples: [
    {
      command: 'eval "$(proa completion bash)"',
      description: "for this shell; add it to ~/.bashrc to make it permanent",
    },
    { command: "source <(proa completion zsh)", description: "in ~/.zshrc, after compinit" },
    {
      command: "proa completion fish > ~/.config/fish/completions/proa.fish",
      description: "for all new fish sessions",
    },
  ],
  timeLimit: "served",
});

export const completionCommands = [completion];
