/** Fetches keys, leases and nodes for completion from the node that responds first. */
import { clientOf } from "../../client/client.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import type { Context } from "../../context.ts";
import { globalOptions, resolveGlobals, type GlobalInput } from "../../parser/global_options.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import { listKeys, prefixRange } from "../../../src/client/http/kv_requests.ts";
import { listLeases } from "../../../src/client/http/lease_requests.ts";
import { readRules } from "../../../src/client/http/user_requests.ts";
import { bytesOfJson } from "../../../src/client/keys/key_text.ts";
import { parseNodeReport } from "../../../src/client/node_status.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { nothing, type AskCluster, type Living, type Suggested } from "./suggestions.ts";
import type { TypedLine } from "./typed_line.ts";
import { connectionSettings, globalsInContext } from "../../client/contexts.ts";
import { secureRequests } from "../../client/security.ts";
import { signIn } from "../../client/sign_in.ts";

/** The timeout for the cluster. A response takes a few milliseconds, and users do not wait long after Tab. */
const answerMs = 150;
/** With more keys than this, completion offers their prefixes up to the next slash. */
const askedMax = 500;
const shownMax = 50;

/** Queries the cluster that `context` or the typed line selects. */
export function askCluster(context: Context): AskCluster {
  return async (what, begun, line) => {
    if (line.options.has("keyEncoding")) return nothing; // then keys are typed in another form
    const deadline = performance.now() + (context.globals.timeoutMs ?? answerMs);
    try {
      const typed = globalsOf(line);
      const globals = globalsInContext(resolveGlobals(typed, context.env), context.env, typed.context);
      const asked = { ...context, globals };
      await secureRequests(asked);
      const { user, password, token } = connectionSettings(globals, context.env);
      if ((user === undefined ? token : password) !== undefined) await signIn(asked, []); // Tab never asks for a password
      const answers = endpointsOf(asked).map((endpoint) =>
        questions[what](clientOf(asked, { endpoints: [endpoint], deadline }), begun),
      );
      return await Promise.any(answers);
    } catch (error) {
      if (error instanceof ProaError || error instanceof AggregateError) return nothing; // unreachable or too slow
      throw error;
    }
  };
}

/** The global options in the line. Throws USAGE for a wrong value. */
function globalsOf({ options }: TypedLine): GlobalInput {
  const values = Object.entries(globalOptions).map(([name, spec]) => [name, spec.read(options.get(name) ?? [])]);
  return Object.fromEntries(values) as GlobalInput; // each value comes from the spec of its name
}

const questions: Readonly<Record<Living, (client: HttpClient, begun: string) => Promise<Suggested>>> = {
  keys: async (client, begun) => {
    const range = prefixRange(new TextEncoder().encode(begun));
    const request = { range, limit: askedMax, keysOnly: true, consistency: "stale", revision: null } as const;
    const { kvs, next } = await listKeys(client, request);
    const keys = kvs.flatMap((kv) => textOf(bytesOfJson("key", kv)) ?? []);
    const isLong = keys.length > shownMax || next !== null;
    const parts = isLong ? [...new Set(keys.map((key) => partOf(key, begun)))] : keys;
    return {
      kind: "words",
      words: parts.map((text) => ({ text, about: "" })),
      isPart: isLong && parts.some((part) => part.endsWith("/")),
    };
  },
  leases: async (client) => {
    const { leases } = await listLeases(client, { after: 0, limit: askedMax });
    const words = leases.map(({ id, remaining_ms }) => ({
      text: String(id),
      about: `ends in ${Math.ceil(remaining_ms / 1000)} s`,
    }));
    return { ...nothing, words };
  },
  nodes: async (client) => {
    const { body } = await client.read({ method: "GET", path: "/api/status", doing: "list nodes" });
    const words = parseNodeReport(body)?.servers.map(({ id, service }) => ({ text: String(id), about: service }));
    return { ...nothing, words: words ?? [] };
  },
  spaces: async (client) => {
    const { spaces } = await readRules(client, "/v1/spaces", "list spaces");
    const words = (spaces as readonly { readonly name: string; readonly keys: number | null }[]).map(
      ({ name, keys }) => ({ text: name, about: keys === null ? "" : `${keys} keys` }),
    );
    return { ...nothing, words };
  },
};

/** `key` up to the slash that follows `begun`. */
function partOf(key: string, begun: string): string {
  const slash = key.indexOf("/", begun.length);
  return slash < 0 ? key : key.slice(0, slash + 1);
}

function textOf(bytes: Uint8Array | null): string | null {
  try {
    return bytes === null ? null : new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null; // a binary key cannot be typed
  }
}
