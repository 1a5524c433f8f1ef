/** Limits the requests that wait in the router, or for the node to which it has forwarded them. */
import { smallUploadBytesMax } from "../../net/http/upload.ts";
import type { ServiceLimits } from "../limits.ts";
import type { ServiceRequest } from "../request.ts";

export class HeldRequests {
  private count = 0;
  private bytes = 0;
  /** The part of `bytes` that is in large requests. */
  private largeBytes = 0;

  constructor(private readonly limits: Pick<ServiceLimits, "heldRequestsMax" | "heldBytesMax">) {}

  get isEmpty(): boolean {
    return this.count === 0 && this.bytes === 0;
  }

  /** Returns whether there is room. Large requests, and those that wait for memory, always leave some for the others. */
  add({ body: { length } }: ServiceRequest, waitsFor: "node" | "memory"): boolean {
    const { heldRequestsMax, heldBytesMax } = this.limits;
    const isLarge = length > smallUploadBytesMax;
    const extraBytes = isLarge ? 0 : Math.min(this.largeBytes, heldBytesMax / 4);
    const countMax = waitsFor === "memory" ? heldRequestsMax / 2 : heldRequestsMax;
    if (this.count >= countMax || this.bytes + length > heldBytesMax + extraBytes) return false;
    this.count++;
    this.bytes += length;
    if (isLarge) this.largeBytes += length;
    return true;
  }

  delete({ body: { length } }: ServiceRequest): void {
    this.count--;
    this.bytes -= length;
    if (length > smallUploadBytesMax) this.largeBytes -= length;
  }
}
