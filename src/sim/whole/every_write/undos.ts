/** Applies and their undos, also in the states and sizes that generated calls rarely or never have (U27, U28). */
import { defaultCommandLimits, keyBytes, txnOperationsMax } from "../../../wire/mod.ts";
import { check } from "../../run/violation.ts";
import { namedValue, valueBytes } from "../../workload/versions.ts";
import { drawApply, drawInterference } from "../calls/apply_calls.ts";
import type { Draws, Put } from "../calls/draws.ts";
import { callOf, type LibraryCall, putCall, putOptionsOf, textOf, txnCall } from "../calls/library_calls.ts";
import { drawUndo } from "../calls/undo_calls.ts";
import { makeCall } from "../clients/caller.ts";
import type { Session } from "../clients/session.ts";

const span = { start: "k/undone/", end: "k/undone0" };
const key = `${span.start}a`;
const keys = [key, `${span.start}b`, `${span.start}c`];

type Draw = (draw: Draws) => LibraryCall | null;

export async function applyAndUndo(session: Session): Promise<void> {
  const call = (name: string, drawCall: Draw) =>
    makeCall(session, (draw) => {
      const drawn = drawCall(draw);
      return drawn === null ? [] : callOf(draw, name, drawn);
    });
  await call("apply", (draw) => {
    const ifRevision = draw.chance(0.4) ? draw.store.revision : undefined;
    return drawApply(draw, span, keys, { dryRun: draw.chance(0.2), hasId: draw.chance(0.4), ifRevision });
  });
  await call("hotfix", (draw) => (draw.chance(0.3) ? drawInterference(draw, draw.of(keys)) : null));
  if (session.lastApply?.hasChanges === true) await call("undo", drawUndo);
}

/** Undoes a dry run, and an apply without changes. Each reports the revision of a put under its prefix. */
export async function undoNothing(session: Session): Promise<void> {
  for (const variant of [{ dryRun: true }, { keepsAll: true }]) {
    await succeed(session, "put", (draw) => putCall(draw.put(key)));
    await succeed(session, "apply", (draw) => drawApply(draw, span, keys, variant));
    await succeed(session, "undo", drawUndo);
  }
}

/** Writes more keys than an ordinary transaction has, and then a large value. Applies delete them, and undos restore them. */
export async function writeLargeRequests(session: Session): Promise<void> {
  const manyPuts: Draw = (draw) => {
    const then = Array.from({ length: txnOperationsMax + 1 }, (_, at) => draw.put(span.start + String(at)));
    return txnCall({ kind: "txn", conditions: [], then, else: [] });
  };
  const largePut: Draw = (draw) => {
    const { value } = namedValue(keyBytes("huge"));
    const put: Put = { ...draw.put(key), value, length: defaultCommandLimits.valueBytesMax + 1 };
    // A view passes its options on to `client.put`.
    return {
      ...putCall(put),
      send: (client) => client.prefix("").put(key, textOf(valueBytes(put)), putOptionsOf(put)),
    };
  };
  const deleteAll: Draw = (draw) => drawApply(draw, span, []);
  await succeed(session, "apply", deleteAll);
  for (const write of [manyPuts, largePut]) {
    await succeed(session, "large write", write);
    await succeed(session, "apply", deleteAll);
    await succeed(session, "undo", drawUndo);
    await succeed(session, "apply", deleteAll);
  }
}

/** Makes a call without random options. */
async function succeed(session: Session, name: string, drawCall: Draw): Promise<void> {
  const error = await makeCall(session, (draw) => {
    const drawn = drawCall(draw.withoutOptions());
    check(drawn !== null, "U28", () => "the apply has left nothing to undo");
    return callOf(draw, name, drawn);
  });
  check(error === null, "U8", () => `the ${name} failed without a fault: ${error?.message}`);
}
