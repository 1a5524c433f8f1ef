/** The clients that use issued keys through their contexts, and that no operator touches (rules K5 and K6). */
import type { Client } from "../../../../client/client.ts";
import { asProaError, ProaError } from "../../../../lib/errors.ts";
import type { Random } from "../../../../lib/random.ts";
import { mark } from "../../../../lib/simulation.ts";
import { splitPem } from "../../../../net/tls/pem.ts";
import { between, happens } from "../../../run/random_draws.ts";
import { check } from "../../../run/violation.ts";
import { type ConnectionFile, ContextMachine, endpointsOf } from "../context_machine.ts";
import { dataKey } from "../intruder.ts";
import type { ManagedCluster } from "../managed_cluster.ts";
import type { IssuedKey, IssuedKeys } from "./issued_keys.ts";

/** A machine that keeps reading a key, with short commands or in one program. */
export interface Worker {
  readonly key: IssuedKey;
  readonly machine: ContextMachine;
  /** Whether the cluster has served a `POST /v1/context` of the machine. Until then, it cannot know the machine. */
  isKnown: boolean;
  isSwitchedOff: boolean;
  losesResponses: boolean;
  /** When the last call that has succeeded began. */
  servedAt: number;
}

/** How long the clients need to notice that a fault has ended. Milliseconds. */
const backoffMsMax = 6000;

export class Fleet {
  private readonly running = new Set<Worker>();
  /** The end of the last fault that may keep a client from renewing. */
  private disturbedUntil = 0;

  constructor(
    private readonly cluster: ManagedCluster,
    private readonly keys: IssuedKeys,
    private readonly random: Random,
  ) {}

  get workers(): readonly Worker[] {
    return [...this.running];
  }

  /** Imports `file` on a new machine. */
  start(key: IssuedKey, file: ConnectionFile, { isWritable }: { readonly isWritable: boolean }): void {
    const { cluster, keys } = this;
    const deliver = ({ certificate }: { readonly certificate: string | null }): boolean => {
      check(isWritable, "K7", () => `${machine.name} cannot write its context, but asks for a renewal`);
      worker.isKnown = true;
      if (certificate === null || !worker.losesResponses) return true;
      mark("renewal: response lost");
      return false;
    };
    const machine = new ContextMachine(cluster, `machine ${cluster.clients.length} of ${key.user}`, file, {
      isWritable,
      timeoutMs: 2000,
      observe: (platform) => keys.observe(platform, deliver),
    });
    const worker = { key, machine, isKnown: false, isSwitchedOff: false, losesResponses: false, servedAt: 0 };
    this.running.add(worker);
    cluster.spawn(this.run(worker));
  }

  stop(isStopped: (worker: Worker) => boolean): void {
    for (const worker of this.running) if (isStopped(worker)) this.running.delete(worker);
  }

  /** The machine is switched off, has a full disk or loses the responses with a certificate. */
  disturb(worker: Worker, durationMs: number): void {
    const { cluster, random } = this;
    const kind = random.integer(0, 2);
    const set = (isOn: boolean): void => {
      if (kind === 0) worker.isSwitchedOff = isOn;
      else if (kind === 1) worker.machine.isDiskFull = isOn;
      else worker.losesResponses = isOn;
    };
    cluster.trace.note(kind, () => `fault: ${worker.machine.name} cannot renew for ${Math.round(durationMs)} ms`);
    set(true);
    cluster.timeline.after(durationMs, () => set(false));
    this.allowForFault(durationMs);
  }

  allowForFault(durationMs: number): void {
    this.disturbedUntil = Math.max(this.disturbedUntil, this.cluster.wallTime() + durationMs);
  }

  /** The workers that the end of `ca` locks out. */
  dependingOn(ca: string): readonly Worker[] {
    const { cryptography } = this.cluster;
    return this.workers.filter(({ machine }) => {
      const { cert, ca: trusted } = machine.file;
      const [leaf = ""] = splitPem(cert);
      const needsCa = cryptography.hasSigned(ca, leaf) || splitPem(trusted).every((one) => one === ca);
      return needsCa && this.keys.expiryOf(leaf) >= this.cluster.wallTime();
    });
  }

  /** Every client with a valid certificate is served again, and each context that can be written lists the members. */
  async checkRecovery(): Promise<void> {
    const { cluster } = this;
    const startedAt = cluster.wallTime();
    const isCurrent = ({ machine }: Worker): boolean =>
      !machine.isWritable || machine.file.endpoints.toSorted().join() === endpointsOf(cluster.members).join();
    const behind = (): Worker | undefined => this.workers.find((one) => one.servedAt < startedAt || !isCurrent(one));
    await cluster.eventually(
      () => behind() === undefined,
      "K6",
      () =>
        `${behind()?.machine.name} is not served, or has the outdated endpoints ${behind()?.machine.file.endpoints.join()}`,
    );
  }

  private async run(worker: Worker): Promise<void> {
    const { cluster } = this;
    const { machine } = worker;
    const { random } = machine;
    const isProgram = happens(random, 0.4);
    let client: Client | null = null;
    for (; this.running.has(worker); await cluster.sleep(between(random, 500, 2500))) {
      if (this.hasExpired(worker)) break;
      if (worker.isSwitchedOff) {
        client?.close();
        client = null;
        continue;
      }
      const startedAt = cluster.wallTime();
      const call: Promise<unknown> = isProgram
        ? (client ??= machine.connect()).get(dataKey)
        : machine.command((http) => http.read({ method: "GET", path: `/v1/kv/${dataKey}`, operationName: "get" }));
      const result = await call.catch(asProaError);
      if (!(result instanceof ProaError)) worker.servedAt = startedAt;
      else {
        cluster.trace.note(result.code.length, () => `${machine.name}: ${result.message}`);
        check(result.code !== "INTERNAL", "U10", () => `${machine.name}: ${result.message}`);
      }
    }
    this.running.delete(worker);
    client?.close();
  }

  /** Only a fault or a setting can make the certificate of a running client expire. */
  private hasExpired({ key, machine }: Worker): boolean {
    const expiresAt = this.keys.expiryOf(splitPem(machine.file.cert)[0] ?? "");
    if (this.cluster.wallTime() <= expiresAt) return false;
    const mustRenew = key.isRenewable && machine.isWritable && this.keys.isListed(key);
    const isExcused = !mustRenew || expiresAt < this.disturbedUntil + backoffMsMax;
    check(isExcused, "K6", () => `the certificate of ${machine.name} has expired, although the client kept running`);
    return true;
  }
}
