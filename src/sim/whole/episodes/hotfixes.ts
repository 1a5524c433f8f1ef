/** A pipeline deploys a prefix, while an operator makes hotfixes between its calls and between their requests (U27, U28). */
import type { Client } from "../../../client/client.ts";
import type { Operation } from "../../../client/operation.ts";
import { drawApply, drawInterference } from "../calls/apply_calls.ts";
import { type CallDraw, Draws } from "../calls/draws.ts";
import { callOf } from "../calls/library_calls.ts";
import { drawUndo } from "../calls/undo_calls.ts";
import { makeCall } from "../clients/caller.ts";
import type { Stage } from "./stage.ts";

const span = { start: "k/deployed/", end: "k/deployed0" };
const keys = ["a", "b", "c"].map((name) => span.start + name);
const calls = 10;

const hotfix: CallDraw = (draw) => {
  const stored = keys.filter((key) => draw.store.keys.has(key));
  return callOf(draw, "hotfix", drawInterference(draw, draw.of([...keys, ...stored, ...stored])));
};

const undoOrApply: CallDraw = (draw) => {
  const undo = draw.chance(0.6) ? drawUndo(draw) : null;
  return undo === null ? callOf(draw, "apply", drawApply(draw, span, keys)) : callOf(draw, "undo", undo);
};

export async function deployAmongHotfixes(stage: Stage): Promise<void> {
  const [pipeline, operator] = await Promise.all([stage.connect(), stage.connect()]);
  const draw = new Draws(operator);
  for (let count = 0; count < calls; count++) {
    const moment = draw.of(["never", "before the call", "before a read", "before the write", "before the write"]);
    const makeHotfix = () => makeCall(operator, hotfix);
    if (moment === "before the call") await makeHotfix();
    let reads = draw.random.integer(1, 3);
    const isChosen = ({ kind }: Operation<unknown>): boolean =>
      kind === "write" ? moment === "before the write" : moment === "before a read" && reads-- === 0;
    const restore = interrupt(pipeline.library, isChosen, makeHotfix);
    const error = await makeCall(pipeline, undoOrApply);
    restore();
    // A timeout in each call would prolong the run.
    if (error !== null) return;
  }
}

/**
 * Holds the first chosen operation of `client` until `action` has ended, as a pause of its process would. A pause at a
 * random time rarely falls between the last read and the write. Returns the function that restores the client.
 */
function interrupt(
  client: Client,
  isChosen: (operation: Operation<unknown>) => boolean,
  action: () => Promise<unknown>,
): () => void {
  const restore = (): void => void Reflect.deleteProperty(client, "run");
  const run = client.run.bind(client);
  client.run = (operation, options) => {
    if (!isChosen(operation)) return run(operation, options);
    restore();
    return action().then(() => run(operation, options));
  };
  return restore;
}
