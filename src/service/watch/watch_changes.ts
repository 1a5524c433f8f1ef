/** The watch operation of all protocols: validates, authorizes and routes one long poll. */
import type { ProaError } from "../../lib/errors.ts";
import { detach } from "../../net/http/failure_boundary.ts";
import { validateQuery, validationError } from "../../wire/mod.ts";
import { holdMessage, mustConfirmChanges } from "../access/startup_gate.ts";
import { deny } from "../call.ts";
import type { ServiceContext } from "../context.ts";
import { failed, type OnOutcome, type WatchPoll } from "../request.ts";
import { confirmingTurn } from "./turn_confirmation.ts";

/** Calls `done` once, as `Watches.poll` does. Returns a function that cancels the poll. */
export function watchChanges(context: ServiceContext, poll: WatchPoll, done: OnOutcome): () => void {
  const { node, access, spaces, router, space, group } = context;
  const { caller, query, label = "watch" } = poll;
  const end: OnOutcome = (outcome) => {
    if (outcome.kind === "failed") deny({ context, caller, label }, outcome.error);
    done(outcome);
  };
  let isCancelled = false;
  let cancel: (() => void) | undefined;
  const confirm: OnOutcome = (outcome) => {
    if (outcome.kind !== "done" || !mustConfirmChanges(context, caller.credentials)) return end(outcome);
    const body = new Uint8Array(outcome.body); // the node reuses the buffer of a response
    const deliver = (error: ProaError | null): void => {
      if (!isCancelled) end(error === null ? { ...outcome, body } : failed(error));
    };
    detach(holdMessage(context, caller, body.length).then(deliver));
  };
  /** Where a new start must begin, because the revisions that an idle poll has passed may be compacted. */
  let passed = 0;
  const onIdle = (revision: number): boolean => {
    passed = revision;
    return !mustConfirmChanges(context, caller.credentials) && poll.onIdle?.(revision) === true;
  };
  const start = (): void =>
    access.decide(
      caller,
      () => access.authorizeQuery(caller, query, space),
      (denial) => {
        if (isCancelled) return;
        if (denial !== null) return end(failed(denial));
        const { rules } = access;
        // A password is not verified while authentication is disabled, so a new policy may deny the caller by mistake.
        const onPolled: OnOutcome = (outcome) =>
          outcome.kind === "failed" && outcome.error.code === "UNAUTHORIZED" && access.rules !== rules
            ? start()
            : confirm(outcome);
        const rest =
          passed === 0 || query.kind === "turn" ? query : { ...query, from: { revision: passed + 1, skip: 0 } };
        const current = poll.onIdle === undefined ? poll : { ...poll, query: rest, onIdle };
        const onConfirmed: OnOutcome = (outcome) => {
          if (!isCancelled) onPolled(outcome);
        };
        cancel = node.hosts(group)
          ? spaces
              .contextOf({ name: space, id: group })
              .watches.poll(current, confirmingTurn(context, poll, onConfirmed))
          : router.poll(group, current, onPolled);
      },
    );
  const invalid = validateQuery(query);
  if (invalid === null) start();
  else end(failed(validationError(invalid)));
  return () => {
    isCancelled = true;
    cancel?.();
  };
}
