/** Downloads saved snapshots from a running cluster and checks their digests. */
import { clientOf } from "../../client/client.ts";
import { type Context, timeoutMsDefault } from "../../context.ts";
import type { SnapshotSource } from "./source.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import { classifyFetchFailure } from "../../../src/client/http/fetch_failure.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { isRecord, parseJson } from "../../../src/lib/json.ts";
import { DigestCheck } from "../../../src/storage/mod.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";

const operationName = "save a snapshot";

export function clusterSource(consistency: "linearizable" | "stale", context: Context): SnapshotSource {
  const idleTimeoutMs = context.globals.timeoutMs ?? timeoutMsDefault;
  // Each space gets the full timeout, so that one without a quorum does not use up the time of the others.
  const client = (space: string): HttpClient =>
    clientOf({ ...context, globals: { ...context.globals, space } }, { deadline: performance.now() + idleTimeoutMs });
  return {
    otherSpaces: () => listSpaces(client(defaultSpace), consistency === "stale" ? "?consistency=stale" : ""),
    async read(space, onChunk) {
      const check = new DigestCheck();
      await client(space).read({
        method: "GET",
        path: `/v1/snapshot?consistency=${consistency}`,
        operationName,
        take: async (body, endpoint) => {
          for await (const bytes of chunksOf(body, { endpoint, idleTimeoutMs })) {
            check.update(bytes);
            onChunk(bytes);
          }
          if (!check.isIntact()) throw interruptedError(endpoint, "the received data does not match its digest");
        },
      });
      return null;
    },
  };
}

async function listSpaces(client: HttpClient, query: string): Promise<readonly string[]> {
  try {
    const json = parseJson(
      (await client.read({ method: "GET", path: `/v1/spaces${query}`, operationName: "list spaces" })).body,
    );
    const spaces = isRecord(json) && Array.isArray(json["spaces"]) ? json["spaces"].filter(isRecord) : [];
    return spaces.map(({ name }) => String(name)).filter((name) => name !== defaultSpace);
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    if (error.code === "UPGRADE_NEEDED") return []; // a build without spaces
    if (error.code === "INVALID_REQUEST" && query !== "") return listSpaces(client, ""); // no stale listings yet
    throw error;
  }
}

/** Throws UNREACHABLE if the transfer is interrupted, or stalls for longer than `idleTimeoutMs`. */
async function* chunksOf(
  body: ReadableStream<Uint8Array>,
  { endpoint, idleTimeoutMs }: { readonly endpoint: string; readonly idleTimeoutMs: number },
): AsyncIterable<Uint8Array> {
  const reader = body.getReader();
  const stall = new AbortController();
  for (;;) {
    const timer = setTimeout(() => {
      stall.abort();
      void reader.cancel();
    }, idleTimeoutMs);
    try {
      const { done, value } = await reader.read();
      if (stall.signal.aborted) throw interruptedError(endpoint, `it sent nothing for ${String(idleTimeoutMs)} ms`);
      if (done) return;
      yield value;
    } catch (error) {
      if (error instanceof ProaError) throw error;
      throw interruptedError(endpoint, classifyFetchFailure(error).reason);
    } finally {
      clearTimeout(timer);
    }
  }
}

function interruptedError(endpoint: string, reason: string): ProaError {
  return new ProaError(
    "UNREACHABLE",
    `Cannot ${operationName}: the transfer from ${endpoint} was interrupted (${reason})`,
    {
      hint: "nothing was changed: try again, perhaps with a longer --timeout",
    },
  );
}
