/**
 * The fault `levels`: a cluster below the floor level is upgraded under writes and power cuts, and must rise to the floor
 * by itself, but no further until the operator asks (U9). It has a cluster of its own, because every other cluster is founded at the level of this build.
 */
import type { Random } from "../../lib/random.ts";
import { mark } from "../../lib/simulation.ts";
import { defaultSpace, featureLevels, floorLevel, supportedLevel } from "../../wire/mod.ts";
import type { Plan } from "../run/plan.ts";
import { between, happens, pick, sample, streamOf } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import type { Host } from "../world/host.ts";
import { plainRoute } from "./calls/admin_calls.ts";
import { makeCall, plainCall } from "./clients/caller.ts";
import { Session } from "./clients/session.ts";
import { ConfigurationClients } from "./configurations/configuration_clients.ts";
import { awaitOneLeader } from "./strandings.ts";
import type { WholeCluster } from "./world/whole_cluster.ts";
import type { Build } from "./world/whole_node.ts";

export function upgradePlanOf(plan: Plan): Plan {
  const nodes = pick(streamOf(plan.seed, "voters of an upgrade"), [1, 2, 3, 3, 3, 5]);
  return { ...plan, nodes, joiners: 0, faults: new Map([["partitions", 1]]) };
}

export async function upgradeCluster(cluster: WholeCluster): Promise<void> {
  const random = streamOf(cluster.plan.seed, "upgrade");
  const { hosts } = cluster;
  const isTooOld = hosts.length > 1 && happens(random, 0.5);
  // The simulated builds write cluster records at any level, which the images of lower levels would lose.
  cluster.foundingLevel = random.integer(featureLevels.records, floorLevel - 1);
  for (const host of hosts) cluster.stateOf(host).build = isTooOld ? "older" : "previous";
  cluster.start();
  await awaitOneLeader(cluster);
  const stopWriting = startWriting(cluster, random);
  await cluster.sleep(between(random, 100, 1000));

  if (isTooOld) await skipRelease(cluster, pick(random, hosts));
  // One node of a larger cluster stays down with its build, and must not keep the others below the floor.
  const absent = hosts.length > 2 && happens(random, 0.5) ? pick(random, hosts) : null;
  if (absent !== null) cluster.failPermanently(absent);
  const present = sample(random, hosts, hosts.length).filter((host) => host !== absent);
  // Nodes below the floor are either replaced all at once, or go through the previous release.
  if (isTooOld) for (const host of present) install(cluster, host, pick(random, ["previous", "current"] as const));
  for (const host of present) {
    install(cluster, host, "current");
    await cluster.sleep(between(random, 0, 3 * cluster.plan.limits.electionTimeoutMs));
    const victim = pick(random, present);
    if (victim.isUp && happens(random, 0.4)) victim.crash();
  }
  await awaitFloor(cluster, present);
  if (absent !== null) {
    mark("level: floor reached without a member");
    install(cluster, absent, "current");
    cluster.resume(absent);
    await awaitFloor(cluster, hosts);
  }
  check(cluster.groups.of(0).level === floorLevel, "U9", () => "the level has risen above the floor by itself");
  // Some configurations are applied without records first, and get their types from a later apply.
  const configurations = new ConfigurationClients(cluster);
  configurations.start();
  await cluster.sleep(between(random, 0, 1000));
  await raiseToNewest(cluster, random);
  await cluster.sleep(between(random, 0, 1000));
  await configurations.stop();
  await configurations.restoreEach();
  await stopWriting();
}

/** The operator repeats the request until it succeeds, while nodes crash. */
async function raiseToNewest(cluster: WholeCluster, random: Random): Promise<void> {
  const session = new Session(cluster, "operator", { user: null, space: defaultSpace, timeoutMs: 1000 });
  const isDone = (): boolean => cluster.hosts.every(({ node }) => node?.view(0).level === supportedLevel);
  const ask = async (): Promise<void> => {
    for (let attempt = 0; !isDone(); attempt++) {
      const victim = pick(random, cluster.hosts);
      if (attempt < 3 && victim.isUp && happens(random, 0.3)) victim.crash();
      await makeCall(session, (draw) => plainRoute(draw, "POST /v1/level", { body: { level: supportedLevel } }));
      await cluster.sleep(between(random, 0, 500));
    }
  };
  cluster.spawn(ask());
  await cluster.eventually(isDone, "U9", () => "the cluster has not reached the newest level");
}

/** A node of this build must end beside nodes below the floor, and leave the cluster as it was. */
async function skipRelease(cluster: WholeCluster, host: Host): Promise<void> {
  let hasExited = false;
  const usual = cluster.onExit;
  cluster.onExit = () => {
    hasExited = true;
    install(cluster, host, "older");
  };
  install(cluster, host, "current");
  await cluster.eventually(
    () => hasExited,
    "U9",
    () => `n${host.id} runs beside older nodes`,
  );
  cluster.onExit = usual;
  await awaitOneLeader(cluster);
  check(cluster.groups.of(0).level < floorLevel, "U9", () => "the level has risen beside older nodes");
  mark("level: exit beside an older member");
}

function install(cluster: WholeCluster, host: Host, build: Build): void {
  cluster.stateOf(host).build = build;
  if (host.isUp) cluster.kill(host);
}

function awaitFloor(cluster: WholeCluster, hosts: readonly Host[]): Promise<void> {
  return cluster.eventually(
    () => hosts.every(({ node }) => node?.view(0).ready === true && node.view(0).level >= floorLevel),
    "U9",
    () => "the upgraded nodes have not reached the floor level",
  );
}

/** Returns a function that ends the writes with one that must succeed, and reads its key. */
function startWriting(cluster: WholeCluster, random: Random): () => Promise<void> {
  const session = new Session(cluster, "client", { user: null, space: defaultSpace, timeoutMs: 1000 });
  let isOver = false;
  const write = async (): Promise<void> => {
    for (; !isOver; await cluster.sleep(between(random, 0, 200))) {
      const host = pick(random, cluster.hosts);
      const { node } = host;
      const isCurrent = cluster.stateOf(host).build === "current";
      const kind = pick(random, ["put", "put", "get"] as const);
      const error = await makeCall(session, plainCall("rest", kind), host);
      if (!isCurrent || node === null || host.node !== node || node.view(0).level >= floorLevel) continue;
      check(!node.view(0).ready, "U9", () => `n${host.id} is ready below the floor level`);
      check(kind === "get" || error !== null, "U9", () => `n${host.id} has accepted a write below the floor level`);
    }
  };
  const writing = write();
  cluster.spawn(writing);
  return async () => {
    isOver = true;
    await writing;
    const leader = await awaitOneLeader(cluster);
    for (const kind of ["put", "get"] as const) {
      const error = await makeCall(session, plainCall("rest", kind), leader);
      check(error === null, "U8", () => `a ${kind} fails after the upgrade: ${error?.message}`);
    }
  };
}
