/** `GET /v1/snapshot`: a backup of the whole cluster. Under `/v1/spaces/{space}`: a snapshot of that space. */
import { appendDigestHeader, newAppendedDigest } from "../../../client/backup_download.ts";
import { ServerResponse } from "../../../net/http/response.ts";
import { openBackup, rejectNewlyMissing } from "../../../service/backup/backup_stream.ts";
import { openSnapshot } from "../../../service/cluster/snapshots.ts";
import type { Exchange } from "../request/exchange.ts";
import { chunkedHeaders, viewHeaders } from "../request/responses.ts";
import { parseTarget } from "../request/target.ts";
import { recipientsIn } from "../../../service/backup/schedule.ts";
import { ProaError } from "../../../lib/errors.ts";
import { encrypt } from "../../../service/backup/encryption.ts";
import { routeHandlers } from "../request/handlers.ts";
import type { Query } from "../../../api/types.ts";

/** Keeps the header within the limits of proxies. The file itself lists all missing spaces. */
const namesMax = 30;

export const snapshotHandlers = routeHandlers({ "GET /v1/snapshot": (exchange, { query }) => send(exchange, query) });

async function send(exchange: Exchange, query: Query<"GET /v1/snapshot">): Promise<ServerResponse> {
  const { context, request, target } = exchange;
  const { consistency = "linearizable", encryption } = query;
  const namesSpace = parseTarget(request.url).path !== target.path;
  // `proa backup save` sends these two with its request for each space. It needs the plain data, and encrypts it itself.
  const needsPlain =
    query.consistency !== undefined &&
    request.headers.has("x-proa-timeout-ms") &&
    (namesSpace || hasHeadersOfCommand(exchange));
  const snapshot = await (namesSpace || needsPlain ? openSnapshot : openBackup)(exchange, consistency);
  const recipients = encryption === "none" ? [] : recipientsIn(context.node.records);
  if (needsPlain && recipients.length > 0) {
    snapshot.close();
    throw new ProaError(
      "INVALID_REQUEST",
      "Cannot save a snapshot: this cluster encrypts its backups, and this client cannot",
      {
        reason: "backups_encrypted",
        hint: "omit the parameter consistency, or the header X-Proa-Timeout-Ms",
      },
    );
  }
  const omitted = namesSpace ? [] : context.node.spaces.list.map(({ name }) => name);
  const missing = "missing" in snapshot ? snapshot.missing.map(({ space }) => space) : omitted;
  const appendsDigest = request.headers.get(appendDigestHeader) === "sha256";
  const headers = {
    ...viewHeaders(context),
    "content-type": "application/octet-stream",
    "content-disposition": `attachment; filename="${snapshot.fileName}${recipients.length > 0 ? ".age" : ""}"`,
    "cache-control": "no-store",
    ...(missing.length > 0 && { "x-proa-missing-spaces": missing.slice(0, namesMax).join(",") }),
    ...(appendsDigest && { [appendDigestHeader]: "sha256" }),
    ...chunkedHeaders,
  };
  if (request.method === "HEAD") {
    snapshot.close();
    return new ServerResponse(null, { status: 200, headers });
  }
  const file = await encrypt(snapshot.stream(), recipients);
  const confirm = (): void => {
    if ("missing" in snapshot) rejectNewlyMissing(snapshot, missing.length);
  };
  return new ServerResponse(appendsDigest ? withDigest(file, confirm) : file, { status: 200, headers });
}

/**
 * Compatibility (0.7.0): its commands request `default` by the path of the whole cluster, and cannot read a whole backup. Their HTTP
 * client closes each connection and has no name of its own, unlike curl, browsers and the `fetch` of any runtime.
 */
function hasHeadersOfCommand({ request: { headers } }: Exchange): boolean {
  return headers.get("connection") === "close" && /^(?:Bun\/|Deno\/|$)/.test(headers.get("user-agent") ?? "");
}

/** Appends a digest of `file`, unless `confirm` throws. A client can check it without the key of an encrypted file. */
function withDigest(file: ReadableStream<Uint8Array>, confirm: () => void): ReadableStream<Uint8Array> {
  const hash = newAppendedDigest();
  return file.pipeThrough(
    new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, controller) {
        hash.update(chunk);
        controller.enqueue(chunk);
      },
      flush(controller) {
        confirm();
        controller.enqueue(hash.digest());
      },
    }),
  );
}
