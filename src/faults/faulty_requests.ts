/**
 * Applies link faults to requests between the service ports of nodes. These use TCP, so lost data is retransmitted and
 * a cut in either direction ends the connection. Client requests are not affected.
 */
import type { RpcOutcome } from "../client/rpc/connection.ts";
import type { Timers } from "../lib/deadlines.ts";
import type { Random } from "../lib/random.ts";
import type { NodeId } from "../raft/mod.ts";
import type { RpcRequest } from "../wire/mod.ts";
import { DelayLine, delayOf } from "./delay_line.ts";
import type { Direction, LinkFaults } from "./link_faults.ts";

type Request = Omit<RpcRequest, "requestId">;
type Done = (outcome: RpcOutcome) => void;

export interface FaultyRequestsOptions {
  readonly self: NodeId;
  readonly faults: LinkFaults;
  readonly timers: Timers;
  readonly random: Random;
}

/** Linux's initial retransmission timeout in milliseconds. It doubles with each retransmission. */
const repeatMs = 200;

export class FaultyRequests {
  private readonly options: FaultyRequestsOptions;
  /** By direction. */
  private readonly lines = new Map<string, DelayLine>();

  constructor(options: FaultyRequestsOptions) {
    this.options = options;
    options.faults.onChange(() => {
      for (const line of this.lines.values()) line.release();
    });
  }

  /** Runs `send` over the link to `peer`. Calls `done` exactly once, within the request's timeout. */
  forward(peer: NodeId, request: Request, send: (request: Request, done: Done) => void, done: Done): void {
    const { timers, self } = this.options;
    const deadline = timers.now() + request.timeoutMs;
    let phase: "leaving" | "sent" | "ended" = "leaving";
    const end = (outcome: RpcOutcome): void => {
      if (phase === "ended") return;
      phase = "ended";
      cancelTimer();
      done(outcome);
    };
    const fail = (reason: string): void => {
      end(phase === "leaving" ? { kind: "notSent", reason } : { kind: "lost", reason });
    };
    const cancelTimer = timers.at(deadline, () => {
      fail("no response in time");
    });
    this.carry({ from: self, to: peer }, (isThere) => {
      if (phase === "ended") return;
      if (!isThere) return fail("no connection");
      phase = "sent";
      const timeoutMs = Math.max(1, Math.floor(deadline - timers.now()));
      send({ ...request, timeoutMs }, (outcome) => {
        if (outcome.kind === "notSent") return end(outcome);
        this.carry({ from: peer, to: self }, (isBack) => {
          if (isBack) end(outcome);
          else fail("the connection broke");
        });
      });
    });
  }

  /**
   * The same for a request that `ask` makes with `fetch`. Rejects like `fetch` if the connection is refused or breaks.
   */
  async ask<T>(peer: NodeId, ask: () => Promise<T>): Promise<T> {
    const { self } = this.options;
    if (!(await this.passes({ from: self, to: peer }))) {
      throw Object.assign(new Error("no connection"), { code: "ECONNREFUSED" });
    }
    const answer = await ask();
    if (await this.passes({ from: peer, to: self })) return answer;
    throw Object.assign(new Error("the connection broke"), { code: "ECONNRESET" });
  }

  private passes(direction: Direction): Promise<boolean> {
    return new Promise((resolve) => {
      this.carry(direction, resolve);
    });
  }

  /** Calls `arrive` once data has crossed the link, or with false if there is no connection. */
  private carry(direction: Direction, arrive: (isThere: boolean) => void): void {
    const { faults, random, timers } = this.options;
    const trouble = faults.of(direction);
    if (this.isBroken(direction)) return arrive(false);
    let delayMs = delayOf(trouble, random);
    for (let waitMs = repeatMs; trouble.drop > 0 && random.next() < trouble.drop; waitMs *= 2) delayMs += waitMs;
    if (trouble.delayMs === 0 && trouble.drop === 0) return arrive(true);
    const name = `${direction.from}→${direction.to}`;
    const line = this.lines.get(name) ?? new DelayLine(timers, true);
    this.lines.set(name, line);
    const isUnderWay = line.push(delayMs, () => {
      arrive(!this.isBroken(direction));
    });
    if (!isUnderWay) arrive(false);
  }

  private isBroken({ from, to }: Direction): boolean {
    const { faults } = this.options;
    return [faults.of({ from, to }), faults.of({ from: to, to: from })].some(({ cut, drop }) => cut || drop >= 1);
  }
}
