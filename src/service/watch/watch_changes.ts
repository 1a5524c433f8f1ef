/** The watch operation of all protocols: validates, authorizes and routes one long poll for changes. */
import { validateQuery, validationError } from "../../wire/mod.ts";
import { deny } from "../call.ts";
import type { ServiceContext } from "../context.ts";
import { failed, type OnOutcome, type WatchPoll } from "../request.ts";

/** Calls `done` once, with the next changes or with none at the timeout. Returns a function that cancels the poll. */
export function watchChanges(context: ServiceContext, poll: WatchPoll, done: OnOutcome): () => void {
  const { node, access, spaces, router, space, group } = context;
  const { caller, query, label = "watch" } = poll;
  const end: OnOutcome = (outcome) => {
    if (outcome.kind === "failed") deny({ context, caller, label }, outcome.error);
    done(outcome);
  };
  let isCancelled = false;
  let cancel: (() => void) | undefined;
  const invalid = validateQuery(query);
  if (invalid !== null) end(failed(validationError(invalid)));
  else
    access.decide(
      caller,
      () => access.authorizeQuery(caller, query, space),
      (denial) => {
        if (isCancelled) return;
        if (denial !== null) end(failed(denial));
        else if (node.hosts(group)) cancel = spaces.contextOf({ name: space, id: group }).watches.poll(poll, end);
        else cancel = router.poll(group, poll, end);
      },
    );
  return () => {
    isCancelled = true;
    cancel?.();
  };
}
