/** Enough of S3 for backups, on loopback, with faults that a real server cannot be made to have. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { createHash } from "node:crypto";

export type S3Operation = "list" | "uploads" | "get" | "put" | "delete" | "create" | "part" | "complete" | "abort";

export interface S3Mock {
  readonly endpoint: string;
  readonly objects: Map<string, Buffer>;
  /** The unfinished uploads by key, which is also their id. */
  readonly uploads: Map<string, Buffer[]>;
  readonly requests: { readonly operation: S3Operation; readonly request: IncomingMessage }[];
  /** Returns true if it has handled the request. */
  fault: (operation: S3Operation, request: IncomingMessage, response: ServerResponse) => boolean;
}

export function sendS3Error(response: ServerResponse, status: number, code: string, headers = {}): true {
  response
    .writeHead(status, headers)
    .end(`<Error><Code>${code}</Code><Message>explained by the server</Message></Error>`);
  return true;
}

export async function withS3Mock(
  use: (mock: S3Mock) => Promise<void>,
  tls?: { readonly cert: string; readonly key: string },
): Promise<void> {
  const server = (tls === undefined ? createServer() : createTlsServer(tls)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const endpoint = `${tls === undefined ? "http" : "https"}://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const mock: S3Mock = { endpoint, objects: new Map(), uploads: new Map(), requests: [], fault: () => false };
  server.on("request", (request: IncomingMessage, response: ServerResponse) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => serve(mock, request, Buffer.concat(chunks), response));
  });
  await use(mock).finally(() => server.close().closeAllConnections());
}

function serve(mock: S3Mock, request: IncomingMessage, body: Buffer, response: ServerResponse): unknown {
  const { objects, uploads } = mock;
  const { pathname, searchParams: query } = new URL(request.url ?? "", "http://store");
  const key = decodeURIComponent(pathname.split("/").slice(2).join("/"));
  const operations: Readonly<Record<string, S3Operation>> = query.has("uploadId")
    ? { PUT: "part", POST: "complete", DELETE: "abort" }
    : {
        PUT: "put",
        POST: "create",
        DELETE: "delete",
        GET: key !== "" ? "get" : query.has("uploads") ? "uploads" : "list",
      };
  const operation = operations[request.method ?? ""] ?? "list";
  mock.requests.push({ operation, request });
  if (mock.fault(operation, request, response)) return;
  const xml = (content: string): unknown => response.writeHead(200, { etag: '"e"' }).end(`<Result>${content}</Result>`);
  const hasChecksum = request.headers["content-md5"] === createHash("md5").update(body).digest("base64");
  if ((operation === "put" || operation === "part") && !hasChecksum) return sendS3Error(response, 400, "BadDigest");
  switch (operation) {
    case "list":
      return xml(
        [...objects]
          .map(([name, { length }]) => `<Contents><Key>${name}</Key><Size>${length}</Size></Contents>`)
          .join(""),
      );
    case "uploads":
      return xml(
        [...uploads.keys()].map((name) => `<Upload><Key>${name}</Key><UploadId>${name}</UploadId></Upload>`).join(""),
      );
    case "get": {
      const object = objects.get(key);
      if (object === undefined) return sendS3Error(response, 404, "NoSuchKey");
      const start = Number(/^bytes=(\d+)-/.exec(request.headers.range ?? "")?.[1] ?? 0);
      const range = start > 0 && { "content-range": `bytes ${start}-${object.length - 1}/${object.length}` };
      return response.writeHead(start > 0 ? 206 : 200, { ...range }).end(object.subarray(start));
    }
    case "create":
      uploads.set(key, []);
      return xml(`<UploadId>${key}</UploadId>`);
    case "part":
      uploads.get(key)?.splice(Number(query.get("partNumber")) - 1, 1, body);
      return xml("");
    case "put":
    case "complete":
      objects.set(key, Buffer.concat(uploads.get(key) ?? [body]));
      uploads.delete(key);
      return xml("<ETag>e</ETag>");
    case "abort":
    case "delete":
      (operation === "abort" ? uploads : objects).delete(key);
      return response.writeHead(204).end();
  }
}
