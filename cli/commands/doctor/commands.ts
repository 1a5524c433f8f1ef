/** The definition of `proa doctor`. */
import { command, flag } from "../../parser/command.ts";

const doctor = command({
  path: ["doctor"],
  readsOnly: true,
  summary: "Diagnose the cluster and suggest fixes",
  description:
    "Queries every node and prints one line per finding, most severe first, with a suggested command. Needs no " +
    "leader or quorum and changes no data; each node writes a small temporary file to measure its disk. Exits with " +
    "7 if there is a finding other than advice, even if the cluster is healthy as proa cluster status defines it.",
  options: {
    scrub: flag("first make every node verify and repair all its files, and compare the values of the replicas"),
  },
  examples: [
    { command: "proa doctor", description: "check the default cluster" },
    {
      command: "proa doctor -e 10.0.0.1:5001 --timeout 3s",
      description: "check a remote cluster; one endpoint is enough",
    },
    { command: "proa doctor --scrub", description: "after a disk has reported errors" },
    { command: "proa doctor --json | jq -r '.findings[].message'", description: "for a script" },
  ],
});

export const doctorCommands = [doctor] as const;
