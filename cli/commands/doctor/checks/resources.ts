/** Slow disks, low disk space, and too few file descriptors. */
import type { MachineReport } from "../../../client/machine_report.ts";
import { syncMsMax, type Examination } from "../examination.ts";
import { bytesText } from "../../../output/bytes_text.ts";
import { nodesText, type Finding } from "../finding.ts";
import { restartWith } from "../fixes.ts";
import { quoteLine } from "../../../../src/lib/shell_quote.ts";

/** A node needs twice its data plus this much, for a second snapshot and for log growth meanwhile. Bytes. */
const roomBytesMin = 256 * 1024 * 1024;
/** A disk with a smaller free share is reported, unless the absolute free space is still large. */
const freeShareMin = 0.1;
const freeBytesMuch = 10 * 1024 * 1024 * 1024;
/** A node reserves descriptors for files and peers. A lower limit leaves room for fewer than 100 clients. */
const descriptorsMin = 256;
const descriptorsShareMax = 0.8;

type Known = readonly [id: number, machine: MachineReport];

export function resourceFindings(found: Examination): readonly Finding[] {
  const known = [...found.machines];
  return [
    ...onEachMachine(found, known.filter(isSlow)).map((group) => slowDisk(found, group)),
    ...onEachMachine(found, known.filter(isFull)).map((group) => fullDisk(found, group)),
    ...onEachMachine(found, known.filter(lacksDescriptors)).map((group) => fewDescriptors(found, group)),
  ];
}

interface Group {
  readonly nodes: readonly number[];
  readonly here: boolean;
  /** The report of the group's first node. */
  readonly machine: MachineReport;
  /** `node 2 on db2`. */
  readonly text: string;
}

/** Groups the nodes by machine, so that each machine produces one finding. */
function onEachMachine({ here }: Examination, known: readonly Known[]): readonly Group[] {
  const groups = Map.groupBy(known, ([id, { machine }]) => machine ?? `node ${id}`);
  return [...groups.values()].flatMap((members) => {
    const [first] = members;
    if (first === undefined) return [];
    const [, machine] = first;
    const nodes = members.map(([id]) => id);
    const isHere = here !== null && machine.machine === here;
    const text = `${nodesText(nodes)}${isHere || machine.host === null ? "" : ` on ${machine.host}`}`;
    return [{ nodes, here: isHere, machine, text }];
  });
}

function isSlow([, { syncMs }]: Known): boolean {
  return syncMs !== null && syncMs > syncMsMax;
}

function slowDisk(found: Examination, { nodes, here, text }: Group): Finding {
  const times = nodes.map((id) => found.machines.get(id)?.syncMs ?? 0);
  const message = `the disk of ${text} is slow: ${Math.round(Math.max(...times))} ms per fsync, and every write waits for one`;
  const directory = quoteLine([found.machines.get(nodes[0] ?? 0)?.start?.directory ?? "DIRECTORY"]);
  const command = `proa node stop --data ${directory} && mv ${directory} FASTER_DISK, then start it there`;
  return { severity: "warning", check: "fsync", nodes, here, message, command };
}

function isFull([, { disk }]: Known): boolean {
  if (disk === null) return false;
  const { availableBytes: available, sizeBytes: size, usedBytes: used } = disk;
  return available < roomBytesMin + 2 * used || (available < freeShareMin * size && available < freeBytesMuch);
}

function fullDisk(_found: Examination, { nodes, here, machine, text }: Group): Finding {
  const { availableBytes = 0, sizeBytes = 0 } = machine.disk ?? {};
  const message = `the disk of ${text} has ${bytesText(availableBytes)} of ${bytesText(sizeBytes)} free: writes are rejected when it is nearly full`;
  const directory = quoteLine([machine.start?.directory ?? "DIRECTORY"]);
  const command = `du -xh --max-depth=3 "$(stat -c %m ${directory})" | sort -h | tail`;
  return { severity: "warning", check: "space", nodes, here, message, command };
}

function lacksDescriptors([, { descriptors }]: Known): boolean {
  if (descriptors === null) return false;
  return descriptors.max < descriptorsMin || descriptors.open > descriptorsShareMax * descriptors.max;
}

function fewDescriptors(found: Examination, { nodes, here, machine, text }: Group): Finding {
  const { open = 0, max = 0 } = machine.descriptors ?? {};
  const message = `${text} uses ${open} of ${max} file descriptors: further clients are rejected at the limit`;
  const command = restartWith(found, nodes[0] ?? 0, "ulimit -n 65536 && proa node start …");
  return { severity: "warning", check: "descriptors", nodes, here, message, command };
}
