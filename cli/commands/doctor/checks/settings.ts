/** Settings that can lose or expose data. Local demos are exempt. */
import type { MachineReport, StartReport } from "../../../client/machine_report.ts";
import type { Examination } from "../examination.ts";
import { nodesText, type Finding } from "../finding.ts";
import { restartWith } from "../fixes.ts";
import { isLoopbackName, parseHost } from "../../../../src/lib/hosts.ts";

/** File systems that lose all data when the machine stops. */
const inMemory = new Set(["tmpfs", "ramfs"]);
/** File systems whose locks and fsync depend on a remote server. */
const onNetwork = new Set(["nfs", "cifs", "smb", "smb2", "9p"]);

interface Rule {
  readonly applies: (node: Started, found: Examination) => boolean;
  readonly says: (nodes: string) => string;
  readonly fix: (found: Examination, id: number) => string;
}

interface Started {
  readonly id: number;
  readonly start: StartReport;
  readonly machine: MachineReport;
}

const rules: readonly Rule[] = [
  {
    applies: ({ id }, { reports }) => reports.some((node) => node.node_id === id && node.accepts_strangers === true),
    says: (nodes) =>
      `anyone who can reach the replicate port of ${nodes} can read and change all data: it has neither certificates nor a cluster key`,
    fix: () => "openssl rand -hex 32 > cluster.key, then start all nodes with --cluster-key-file cluster.key",
  },
  {
    applies: ({ start }, { hasUsers }) => isOpen(start.service) && !start.needsCertificate && hasUsers === false,
    says: (nodes) =>
      `anyone who can reach the service port of ${nodes} can read and change all keys: clients need neither a certificate nor a user`,
    fix: () => "proa user add root && proa auth enable",
  },
  {
    applies: ({ start }) => start.takesFaults && isOpen(start.service),
    says: (nodes) => `${nodes} has fault injection enabled: --allow-faults is for tests`,
    fix: (found, id) => restartWith(found, id, "(without --allow-faults)"),
  },
  {
    applies: ({ start, machine }) => !start.takesFaults && inMemory.has(machine.disk?.fileSystem ?? ""),
    says: (nodes) => `the data of ${nodes} is in memory (tmpfs): when the machine stops, acknowledged writes are gone`,
    fix: (found, id) => restartWith(found, id, "mv DIRECTORY DISK && proa node start …"),
  },
  {
    applies: ({ machine }) => onNetwork.has(machine.disk?.fileSystem ?? ""),
    says: (nodes) => `the data of ${nodes} is on a network file system, whose locks and syncs cannot be relied on`,
    fix: (found, id) => restartWith(found, id, "mv DIRECTORY LOCAL_DISK && proa node start …"),
  },
  {
    applies: ({ id, start }, { roundTrips }) =>
      isOpen(start.replicate) && (roundTrips.get(id) ?? 0) > start.electionTimeoutMs / 4, // on loopback it is only load
    says: (nodes) => `the election timeout is too short for the latency to ${nodes}: it should be ten round trips`,
    fix: (found, id) => restartWith(found, id, "--election-timeout 2s --heartbeat 200ms"),
  },
];

export function settingFindings(found: Examination): readonly Finding[] {
  const started = [...found.machines].flatMap(([id, machine]) =>
    machine.start === null ? [] : [{ id, start: machine.start, machine }],
  );
  return rules.flatMap(({ applies, says, fix }): readonly Finding[] => {
    const unsafe = started.filter((node) => applies(node, found));
    const [first] = unsafe;
    if (first === undefined) return [];
    const nodes = unsafe.map(({ id }) => id);
    const here = found.here !== null && unsafe.every(({ machine }) => machine.machine === found.here);
    return [
      {
        severity: "warning",
        check: "settings",
        nodes,
        here,
        message: says(nodesText(nodes)),
        command: fix(found, first.id),
      },
    ];
  });
}

/** Whether the listen address is reachable from other machines. */
function isOpen(address: string): boolean {
  const host = parseHost(address);
  return host === null || !isLoopbackName(host.name);
}
