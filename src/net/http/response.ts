/** An answer in plain values: a web `Response` takes longer to make, and to read again, than the rest of a small request. */
export class ServerResponse {
  readonly status: number;
  /** By names in small letters. */
  readonly headers: Readonly<Record<string, string>>;

  constructor(
    /** A stream ends when it does; anything else leaves as a whole. */
    readonly body: string | Uint8Array | ReadableStream<Uint8Array> | null,
    { status = 200, headers = {} }: Partial<Pick<ServerResponse, "status" | "headers">> = {},
  ) {
    this.status = status;
    this.headers = headers;
  }
}
