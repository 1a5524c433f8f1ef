/** Stores backups in an S3-compatible bucket. Credentials come from two environment variables and nowhere else. */
import { S3mini } from "s3mini";
import { ProaError } from "../../lib/errors.ts";
import type { S3Address } from "./s3_address.ts";
import type { BackupTarget, StoredFile } from "./target.ts";

export interface S3Options {
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The limit for one request, or for a pause in a download. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** Bounds the memory of an upload. Some stores require parts of equal size; 10,000 parts allow 78 GiB. */
const partBytes = 8 * 1024 * 1024;

export class S3Target implements BackupTarget {
  private readonly client: S3mini;
  private readonly prefix: string;
  private readonly endpoint: string;
  private timeout = new AbortController();

  constructor(
    private readonly address: S3Address,
    private readonly options: S3Options,
  ) {
    const variable = (...names: readonly string[]): string | undefined =>
      names.map((name) => options.env[name]?.trim()).find((value) => value !== undefined && value !== "");
    const region = address.region ?? variable("AWS_REGION", "AWS_DEFAULT_REGION") ?? "us-east-1";
    this.prefix = address.path === "" ? "" : `${address.path}/`;
    this.endpoint =
      address.endpoint ?? variable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL") ?? `https://s3.${region}.amazonaws.com`;
    const accessKeyId = variable("AWS_ACCESS_KEY_ID");
    const secretAccessKey = variable("AWS_SECRET_ACCESS_KEY");
    if (accessKeyId === undefined || secretAccessKey === undefined)
      throw this.error("USAGE", "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not both set");
    if (variable("AWS_SESSION_TOKEN") !== undefined)
      throw this.error("USAGE", "AWS_SESSION_TOKEN is set, and temporary credentials are not supported");
    if (!/^https?:/.test(this.endpoint) || !URL.canParse(this.endpoint))
      throw this.error("USAGE", "the endpoint is not an HTTP or HTTPS URL");
    // With a custom fetch, the library also takes the same code path on every runtime.
    const send = (url: string, request: RequestInit): Promise<Response> => {
      const signal = AbortSignal.any([this.timeout.signal, ...(options.signal === undefined ? [] : [options.signal])]);
      return fetch(url, { ...request, signal, redirect: "manual" });
    };
    const endpoint = `${this.endpoint.replace(/\/+$/, "")}/${address.bucket}`;
    this.client = new S3mini({ accessKeyId, secretAccessKey, region, endpoint, fetch: send as typeof fetch });
  }

  addressOf(name: string): string {
    return `s3://${this.address.bucket}/${this.prefix}${name}${this.address.query}`;
  }

  async list(): Promise<readonly StoredFile[]> {
    const objects = await this.guard(this.client.listObjects("/", this.prefix));
    if (objects === null) throw this.error("NOT_FOUND", "the bucket does not exist");
    // The library declares Size as a number, but passes on the text of the XML element.
    return objects.map(({ Key, Size }) => ({ name: Key.slice(this.prefix.length), bytes: parseInt(String(Size), 10) }));
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { client } = this;
    const key = this.prefix + name;
    const upload = await this.guard(client.getMultipartUploadId(key));
    try {
      const parts: Awaited<ReturnType<S3mini["uploadPart"]>>[] = [];
      for await (const part of partsOf(chunks))
        parts.push(await this.guard(client.uploadPart(key, upload, part, parts.length + 1)));
      await this.guard(client.completeMultipartUpload(key, upload, parts));
    } catch (error) {
      await this.guard(client.abortMultipartUpload(key, upload)).catch(() => undefined); // report the first error
      throw error;
    }
  }

  async *read(name: string): AsyncIterable<Uint8Array> {
    const response = await this.guard(this.client.getObjectResponse(this.prefix + name));
    const body: ReadableStream<Uint8Array> | null = response?.body ?? null;
    if (body === null) throw this.error("NOT_FOUND", `${name} does not exist`);
    const reader = body.getReader();
    for (let next = await this.guard(reader.read()); !next.done; next = await this.guard(reader.read()))
      yield next.value;
  }

  async remove(name: string): Promise<void> {
    await this.guard(this.client.deleteObject(this.prefix + name));
  }

  /** Applies the timeout to one step, and translates its errors. */
  private async guard<T>(step: Promise<T>): Promise<T> {
    const { timeoutMs } = this.options;
    const timer = setTimeout(() => {
      this.timeout.abort(new Error(`no response within ${timeoutMs} ms`));
      this.timeout = new AbortController();
    }, timeoutMs);
    try {
      return await step;
    } catch (cause) {
      if (!(cause instanceof Error)) throw cause;
      const isDenied = "status" in cause && (cause.status === 401 || cause.status === 403);
      throw this.error(isDenied ? "FORBIDDEN" : "UNREACHABLE", cause.message);
    } finally {
      clearTimeout(timer);
    }
  }

  private error(code: ProaError["code"], reason: string): ProaError {
    return new ProaError(code, `Cannot use s3://${this.address.bucket}/${this.prefix} at ${this.endpoint}: ${reason}`);
  }
}

/** Reuses one buffer: a part is valid until the next one is requested. */
async function* partsOf(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const part = new Uint8Array(partBytes);
  let filled = 0;
  for await (const chunk of chunks) {
    for (let rest = chunk; rest.length > 0;) {
      const taken = rest.subarray(0, partBytes - filled);
      part.set(taken, filled);
      rest = rest.subarray(taken.length);
      filled = (filled + taken.length) % partBytes;
      if (filled === 0) yield part;
    }
  }
  if (filled > 0) yield part.subarray(0, filled);
}
