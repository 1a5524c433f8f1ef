/** The long polls of one client. Watches of the same keys at the same position share one request and its response. */
import { written } from "../../lib/byte_writer.ts";
import { onAbort } from "../../lib/signals.ts";
import { abortReason } from "../../lib/sleep.ts";
import {
  type ChangesPosition,
  type ChangesQuery,
  type ChangesResponse,
  keyText,
  writeChanges,
} from "../../wire/mod.ts";
import { outcomeError } from "../outcomes.ts";
import type { RpcOutcome } from "../rpc/connection.ts";
import type { EndpointRouter } from "../rpc/router.ts";

type Selection = Pick<ChangesQuery, "start" | "end" | "previous" | "only">;

/** Equal for watches that receive the same changes. */
export function selectionKeyOf({ start, end, previous, only }: Selection): string {
  return `${previous} ${only} ${start.length} ${keyText(start)}${end === null ? "" : keyText(end)}`;
}

interface PollRequest {
  /** See {@link selectionKeyOf}. */
  readonly selection: string;
  readonly from: ChangesPosition;
  readonly timeoutMs: number;
  readonly travelMs: number;
}

interface PollResult {
  readonly endpoint: string;
  readonly history: string;
  readonly outcome: RpcOutcome;
  /** The decoded response, which the first watch leaves for the others. */
  changes?: ChangesResponse;
}

interface Member {
  resolve(result: PollResult): void;
  reject(error: unknown): void;
  readonly stopListening: () => void;
}

export class SharedPolls {
  private readonly polls = new Map<string, Set<Member>>();

  constructor(private readonly router: EndpointRouter) {}

  /** Polls one node. Rejects with the reason of either signal, or if every node rejects this client. */
  poll(
    request: PollRequest,
    watch: Selection & { readonly signal: AbortSignal | undefined; readonly closing: AbortSignal },
  ): Promise<PollResult> {
    const { signal, closing } = watch;
    const key = `${request.from.revision} ${request.from.skip} ${request.timeoutMs} ${request.selection}`;
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(abortReason(signal?.aborted === true ? signal : closing, "watch"));
      if (signal?.aborted === true || closing.aborted) return fail();
      const members = this.polls.get(key) ?? new Set();
      const leave = (): void => {
        member.stopListening();
        members.delete(member);
        if (members.size === 0) this.polls.delete(key);
        fail();
      };
      const cancels = [onAbort(signal, leave), onAbort(closing, leave)];
      const member = { resolve, reject, stopListening: () => cancels.forEach((cancel) => cancel()) };
      if (members.add(member).size > 1) return;
      this.polls.set(key, members);
      this.send(request, written(writeChanges, { ...watch, from: request.from }), members, key);
    });
  }

  private send({ timeoutMs, travelMs }: PollRequest, body: Uint8Array, members: Set<Member>, key: string): void {
    const { router, polls } = this;
    const end = (settle: (member: Member) => void): void => {
      if (members.size > 0) polls.delete(key); // otherwise the key may belong to a later poll
      for (const member of members) {
        member.stopListening();
        settle(member);
      }
    };
    router.seek({
      get isWaiting() {
        return members.size > 0;
      },
      onRoute({ endpoint, connection, history }) {
        const header = { kind: "watch", consistency: "stale", hops: 0, group: 0, timeoutMs, count: 1 } as const;
        const onOutcome = (outcome: RpcOutcome): void => {
          if ("response" in outcome) router.onResponse(endpoint, outcome.response);
          const result = { endpoint, history, outcome };
          end((member) => member.resolve(result));
        };
        connection.request({ ...header, body }, onOutcome, travelMs);
      },
      onRejected: (error) => end((member) => member.reject(outcomeError(error))),
    });
  }
}
