/** Receives request bodies within limits of size, time and memory. */
import type { ServerRequest } from "../net/http/types.ts";
import { invalidRequest, ProaError } from "../lib/errors.ts";
import { readJson } from "../lib/json.ts";
import type { Clock } from "../node/mod.ts";
import type { ServiceLimits } from "./limits.ts";

export interface BodyRequest {
  /** Every error begins with "Cannot <action>: <what>". */
  readonly action: string;
  readonly what: string;
  readonly bytesMax: number;
  /** The deadline for receiving the body, on the receiver's clock. */
  readonly deadline: number;
}

export class BodyReceiver {
  private readonly clock: Clock;
  private readonly limits: ServiceLimits;
  /** The bytes that have arrived of all incomplete bodies. A declared length costs the client nothing, so it does not count. */
  private heldBytes = 0;

  constructor(clock: Clock, limits: ServiceLimits) {
    this.clock = clock;
    this.limits = limits;
  }

  /**
   * The whole body, which the caller owns. Throws TOO_LARGE, OVERLOADED, or INVALID_REQUEST if the body does not
   * arrive, or is compressed or partial.
   */
  async receive(request: ServerRequest, wanted: BodyRequest): Promise<Uint8Array> {
    refuseCoded(request, wanted);
    const declared = Number(request.headers.get("content-length"));
    if (declared > wanted.bytesMax) throw tooLarge(wanted, `${declared} bytes`);
    const { body } = request;
    return body === null ? new Uint8Array(0) : this.beforeDeadline(this.read(body, wanted), wanted);
  }

  /** After a timeout this ends with the response, when the server abandons the body. */
  private async read(body: AsyncIterable<Uint8Array>, wanted: BodyRequest): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    let length = 0;
    try {
      for await (const chunk of body) {
        length += chunk.length;
        this.heldBytes += chunk.length;
        if (length > wanted.bytesMax) throw tooLarge(wanted, `more than ${wanted.bytesMax} bytes`);
        if (this.heldBytes > this.limits.receivingBytesMax) throw overloaded(wanted);
        chunks.push(chunk);
      }
      return new Uint8Array(Buffer.concat(chunks, length));
    } finally {
      this.heldBytes -= length;
    }
  }

  private beforeDeadline(body: Promise<Uint8Array>, wanted: BodyRequest): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const cancel = this.clock.at(wanted.deadline, () => {
        reject(invalidRequest(wanted.action, `${wanted.what} did not arrive in time`));
      });
      body.then(resolve, (error: unknown) => {
        reject(error instanceof ProaError ? error : brokenOff(wanted, error));
      });
      body.finally(cancel).catch(() => undefined);
    });
  }
}

/**
 * Parses a received body as JSON; undefined if it is text but not JSON. Throws INVALID_REQUEST if it is not text, or is
 * nested too deeply.
 */
export function jsonOfBody(bytes: Uint8Array, { action, what }: Pick<BodyRequest, "action" | "what">): unknown {
  const reading = readJson(bytes);
  if (reading.ok) return reading.value;
  if (reading.cause === "syntax") return undefined; // the caller reports the expected format
  throw invalidRequest(action, `${what} cannot be read: ${reading.reason}`);
}

/**
 * Rejects bodies that would be stored incorrectly. A compressed value would later be served without its encoding
 * header, and a partial body would replace the whole value.
 */
function refuseCoded({ headers }: ServerRequest, { action, what }: BodyRequest): void {
  const coding = headers.get("content-encoding")?.trim() ?? "";
  if (!/^(?:identity)?$/i.test(coding))
    throw invalidRequest(action, `${what} has the content coding ${coding}`, "send it without Content-Encoding");
  if (headers.has("content-range"))
    throw invalidRequest(action, `${what} is only a part`, "send all of it, without Content-Range");
}

function tooLarge(wanted: BodyRequest, size: string): ProaError {
  return new ProaError(
    "TOO_LARGE",
    `Cannot ${wanted.action}: ${wanted.what} has ${size}, the limit is ${wanted.bytesMax}`,
  );
}

function overloaded(wanted: BodyRequest): ProaError {
  return new ProaError("OVERLOADED", `Cannot ${wanted.action}: too many request bodies are being received`, {
    hint: "nothing was changed: try again with fewer requests at once",
  });
}

/** The client disconnected or violated HTTP. No runtime has a distinct error for either case. */
function brokenOff(wanted: BodyRequest, cause: unknown): ProaError {
  return new ProaError("INVALID_REQUEST", `Cannot ${wanted.action}: ${wanted.what} was interrupted`, { cause });
}
