import { expect, test } from "bun:test";
import { agreementFindings } from "../../src/doctor/checks/agreement.ts";
import { alarmFindings } from "../../src/doctor/checks/alarms.ts";
import { clockFindings } from "../../src/doctor/checks/clocks.ts";
import { followerFindings } from "../../src/doctor/checks/followers.ts";
import { quorumFindings } from "../../src/doctor/checks/quorum.ts";
import { resourceFindings } from "../../src/doctor/checks/resources.ts";
import type { Examination } from "../../src/doctor/examination.ts";
import { hintText } from "../../src/lib/errors.ts";

function clockMessages(...clocks: readonly (readonly [aheadMs: number, errorMs: number])[]): readonly string[] {
  const machines = new Map(clocks.map(([clockAheadMs, clockErrorMs], at) => [at + 1, { clockAheadMs, clockErrorMs }]));
  return clockFindings({ machines, here: null } as unknown as Examination).map(
    ({ message }) => message.split(":")[0] ?? "",
  );
}

test("a clock offset within the measurement error is not reported", () => {
  expect(clockMessages([3000, 3000], [3000, 3000], [3000, 3000])).toEqual([]);
  expect(clockMessages([-3000, 3000])).toEqual([]);
  expect(clockMessages([3000, 5], [3000, 5], [3000, 5])).toEqual(["the clock of this machine is 3s behind the others"]);
  expect(clockMessages([0, 3000], [0, 3000], [9000, 3000])).toEqual(["the clock of node 3 is 9s ahead of the others"]);
});

function growCommand(replicate: string, isRoot = true): string | undefined {
  const view = { nodes: [], quorum: 1, voters: 1, voters_active: 1, leader: 1 };
  const reports = [{ key_count: 0, members: { voters: [1], retired: [] }, servers: [{ id: 1, replicate }] }];
  return hintText(
    quorumFindings({ view, reports, silent: [], machines: new Map(), isRoot } as unknown as Examination)[0]?.command ??
      "",
  );
}

test("a single node on loopback is advised to grow with --init", () => {
  expect(growCommand("127.0.0.1:4001")).toContain("--existing --init --advertise HOST --data DIRECTORY");
  expect(growCommand("db1:4001")).toBe("proa cluster add 2 HOST:PORT");
});

test("a user who cannot see how the cluster was created gets no command to grow it", () => {
  expect(growCommand("127.0.0.1:4001", false)).toStartWith("ask a user with the role root");
});

test("a node that is loading a snapshot is mentioned, although the leader sees no lag", () => {
  const reports = [
    { node_id: 1 },
    { node_id: 2, catching_up: true, leader: null },
    { node_id: 3, catching_up: true, leader: 1 },
  ];
  const findings = followerFindings({ leader: null, lagging: [], reports, view: { alarms: [] } });
  expect(findings.map(({ message }) => message)).toEqual(["node 3 is catching up, and serves no requests yet"]);
});

function withoutQuorum(rejection?: { readonly message: string }): ReturnType<typeof quorumFindings> {
  const nodes = [2, 3].map((id) => ({ id, state: "unreachable", service: `h${id}:5001` }));
  const view = { nodes, quorum: 2, voters: 3, voters_active: 1, leader: null };
  const silent = nodes.map(({ service }) => ({ endpoint: service, reason: "failed", rejection }));
  const reports = [{ key_count: 0, members: { voters: [1, 2, 3] } }];
  return quorumFindings({ view, reports, silent, authority: reports[0], spare: -1 } as unknown as Examination);
}

test("recovery is mentioned if a majority is down, but not if only its certificates are wrong", () => {
  expect(withoutQuorum().map(({ severity, command }) => [severity, hintText(command)])).toEqual([
    ["critical", "proa node start --existing"],
    ["advice", "proa node stop && proa node recover"],
  ]);
  const [finding, ...others] = withoutQuorum({ message: "the certificate is for other hosts" });
  expect(others).toEqual([]);
  expect(finding?.message).toContain("the certificate is for other hosts");
  expect(hintText(finding?.command ?? "")).toBe("proa cert show h2:5001");
});

test("a node that times out may be waiting for its disk, so only a node that refuses connections is to be started", () => {
  const commandFor = (cause: string): string | undefined => {
    const nodes = [{ id: 3, state: "unreachable", service: "h3:5001" }];
    const view = { nodes, quorum: 2, voters: 3, voters_active: 2, leader: 1 };
    const reports = [{ key_count: 0, members: { voters: [1, 2, 3] } }];
    const silent = [{ endpoint: "h3:5001", reason: "failed", cause }];
    return hintText(quorumFindings({ view, reports, silent, authority: reports[0], spare: 0 })[0]?.command ?? "");
  };
  expect(commandFor("timeout")).toStartWith("ps ");
  expect(commandFor("connection_refused")).toBe("proa node start --existing");
});

test("two voters with a working learner are advised to promote it", () => {
  const commandFor = (state: string): string | undefined => {
    const view = { nodes: [{ id: 3, state }], quorum: 2, voters: 2, voters_active: 2, leader: 1 };
    const servers = [1, 2, 3].map((id) => ({ id, replicate: `h${id}:4001` }));
    const reports = [{ key_count: 0, members: { voters: [1, 2], learners: [3], retired: [] }, servers }];
    return hintText(
      quorumFindings({ view, reports, silent: [], spaces: [], authority: reports[0], spare: 0, isRoot: true })[0]
        ?.command ?? "",
    );
  };
  expect(commandFor("ok")).toBe("proa cluster promote 3");
  expect(commandFor("catching_up")).toBe("proa cluster promote 3");
  expect(commandFor("unreachable")).toBe("proa cluster add 4 HOST:PORT");
});

test("nodes that only lack their client ports are neither restarted nor recovered from", () => {
  const adviceFor = (state: string, leader: number | null, spare: number): string => {
    const nodes = [2, 3].map((id) => ({ id, state, service: `h${id}:5001` }));
    const view = { nodes, quorum: 2, voters: 3, voters_active: 1, leader };
    const reports = [{ node_id: 1, leader: leader ?? 3, key_count: 0, members: { voters: [1, 2, 3] } }];
    const [finding] = quorumFindings({
      view,
      reports,
      silent: [],
      authority: reports[0],
      spare,
    } as unknown as Examination);
    return `${finding?.message} → ${hintText(finding?.command ?? "")}`;
  };
  const onFollower = adviceFor("unreachable", null, -1);
  expect(onFollower).toStartWith("node 1 follows the leader, node 3, so the cluster has a quorum");
  expect(onFollower).toEndWith("open the client ports → nc -vz h3 5001");
  expect(adviceFor("replicating", 1, 1)).toEndWith("→ nc -vz h2 5001");
});

test("NOMEMORY advises a higher limit, and deleting keys only if they are the cause", () => {
  const adviceFor = (cause: string): string => {
    const alarms = [{ kind: "NOMEMORY", node: 1, message: "node 1 is low on memory", cause, deletion_suffices: true }];
    const machines = new Map([[1, { start: { directory: "n1" }, memory: { resident_bytes: 90 << 20 } }]]);
    const [finding] = alarmFindings({ view: { alarms }, machines, reports: [], spaces: [] } as unknown as Examination);
    return `${finding?.message}: ${hintText(finding?.command ?? "")}`;
  };
  expect(adviceFor("process_too_large")).toContain("--memory-limit 512MiB --data n1");
  expect(adviceFor("process_too_large")).not.toContain("del");
  expect(adviceFor("data_too_large")).toContain("proa kv del");
});

test("the command that aligns an election timeout can be pasted", () => {
  const command = (): string | undefined => {
    const start = (id: number) => ({ directory: `n${id}`, election_timeout_ms: id === 3 ? 1000 : 400 });
    const reports = [1, 2, 3].map((node_id) => ({
      node_id,
      version: "1.0.0",
      key_count: 0,
      peers: [],
      transport: { kind: "tcp" },
    }));
    const machines = new Map([1, 2, 3].map((id) => [id, { start: start(id) }]));
    return hintText(agreementFindings({ reports, machines } as unknown as Examination).at(-1)?.command ?? "");
  };
  expect(command()).toBe("proa node stop --data n3; proa node start --existing --election-timeout 400ms --data n3");
});

test("a disk needs room for one more copy of the values in segments", () => {
  const checksWith = (availableGiB: number): readonly string[] => {
    const disk = {
      available_bytes: availableGiB * 2 ** 30,
      size_bytes: 50 * 2 ** 30,
      log_bytes: 0,
      snapshots_bytes: 0,
    };
    const machines = new Map([[1, { disk, sync_ms: null, descriptors: null }]]);
    const reports = [{ node_id: 1, storage: { segment_bytes: 28 * 2 ** 30, garbage_bytes: 8 * 2 ** 30 } }];
    return resourceFindings({ machines, reports, here: null }).map(({ check }) => check);
  };
  expect([checksWith(21), checksWith(20)]).toEqual([[], ["disk_space"]]);
});
