/** `proa doctor`: what is wrong with a cluster, and what mends it. */
import { command } from "../../parser/command.ts";

const doctor = command({
  path: ["doctor"],
  summary: "Find what is wrong with the cluster and this machine, and name what mends it",
  description:
    "Asks every node, needs neither leader nor quorum, and changes nothing; each node writes a small file to measure its disk. Prints a line a finding, the worst first, " +
    "with the command that mends it. Exits with 7 when something is wrong; advice alone is no reason for that. docs/operating/doctor.md lists what is looked at.",
  args: {},
  options: {},
  examples: [
    { command: "proa doctor", does: "before going to bed" },
    { command: "proa doctor -e 10.0.0.1:5001 --timeout 3s", does: "a cluster elsewhere; one node is enough" },
    { command: "proa doctor --json | jq -r '.findings[].message'", does: "for a script" },
  ],
  run: async (_input, context) => (await import("./run.ts")).runDoctor(context),
});

export const doctorCommands = [doctor] as const;
