/** Downloads saved snapshots from a running cluster and checks their digests. */
import type { HttpClient } from "../client/http/client.ts";
import { explaining, snapshotChunks } from "../client/backup_download.ts";
import { ProaError } from "../lib/errors.ts";
import { defaultSpace } from "../wire/mod.ts";
import type { SnapshotSource, OnChunk } from "./backup.ts";
import { pathInSpaces } from "../api/space_path.ts";
import { requestOf } from "../api/build_request.ts";

const operationName = "save a snapshot";

/** How to reach a running cluster. */
export interface ClusterAccess {
  /** A client whose deadline starts now. With `endpoints`, it uses only those nodes. */
  readonly clientFor: (space: string, endpoints?: readonly string[]) => HttpClient;
  /** The limit for each request, and for each pause of a transfer. */
  readonly timeoutMs: number;
}

export function clusterSource(
  consistency: "linearizable" | "stale",
  { clientFor: client, timeoutMs: idleTimeoutMs }: ClusterAccess,
): SnapshotSource {
  let recipients: readonly string[] = [];
  const download = async (space: string, onChunk: OnChunk): Promise<null> => {
    const http = client(space);
    const { clock } = http.platform;
    const query = { consistency, encryption: recipients.length > 0 ? "none" : null } as const;
    const request = requestOf("GET /v1/snapshot", { query });
    const read = (path: string): Promise<unknown> =>
      http.read({
        ...request,
        path,
        operationName,
        take: explaining(
          () => client(defaultSpace),
          async (body, from) => {
            for await (const bytes of snapshotChunks(body, { from, clock, idleTimeoutMs })) await onChunk(bytes);
          },
        ),
      });
    await read(pathInSpaces(request.path).replace("{space}", space)).catch((error: unknown) => {
      if (space !== defaultSpace || !isFromReplica(error)) throw error;
      return read(request.path);
    });
    return null;
  };
  return {
    otherSpaces: () => listSpaces(client(defaultSpace), consistency === "stale" ? consistency : undefined),
    recipients: () => recipients,
    // The digest can be checked only in plain data, so this process encrypts the file.
    read: (space, onChunk) =>
      download(space, onChunk).catch(async (error: unknown) => {
        if (!(error instanceof ProaError) || error.reason !== "backups_encrypted") throw error;
        ({ recipients } = await client(defaultSpace).call("GET /v1/backup", {}, operationName));
        return download(space, onChunk);
      }),
  };
}

/** Whether the route of a space was rejected by a replica of proa/raft, which has no spaces. */
function isFromReplica(error: unknown): boolean {
  return error instanceof ProaError && error.code === "INVALID_REQUEST" && error.reason === undefined;
}

async function listSpaces(client: HttpClient, consistency?: "stale"): Promise<readonly string[]> {
  const { spaces } = await client.call("GET /v1/spaces", { query: { consistency } }, "list spaces");
  return spaces.map(({ name }) => name).filter((name) => name !== defaultSpace);
}
